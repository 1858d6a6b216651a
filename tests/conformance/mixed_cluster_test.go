//go:build integration || long

package conformance

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	bolt "go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// mixedCluster is one etcd member and one Sluice member. The test holds their JWT key, so it can issue a token for
// any user and auth revision.
type mixedCluster struct {
	t            *testing.T
	etcd, sluice *mixedMember
	clusterID    uint64
	scratch      string
}

type mixedMember struct {
	party
	kind string
	id   uint64
}

const mixedJWTKey = "key of the mixed test cluster"

func startMixed(t *testing.T) *mixedCluster {
	t.Helper()
	c := &mixedCluster{t: t, scratch: t.TempDir()}
	key := filepath.Join(c.scratch, "jwt.key")
	c.must(os.WriteFile(key, []byte(mixedJWTKey), 0o600))
	cluster := describe(t, []string{need.Oracle(t).Etcd, testkit.Sluice(t)}, false,
		"--unsafe-no-fsync", "--bcrypt-cost=4", "--auth-token=jwt,sign-method=HS256,priv-key="+key,
		"--strict-reconfig-check=false", "--max-learners=2", "--log-level=error",
		"--compaction-sleep-interval=1ms")
	c.must(cluster.Start(t.Context()))
	c.etcd, c.sluice = c.attach("etcd", cluster.Members[0]), c.attach("Sluice", cluster.Members[1])
	return c
}

func (c *mixedCluster) attach(kind string, d *process.Daemon) *mixedMember {
	m := &mixedMember{party: party{d, connect(c.t, d).ActiveConnection()}, kind: kind}
	header := c.memberList(m).Header
	m.id, c.clusterID = header.MemberId, header.ClusterId
	return m
}

func (c *mixedCluster) members() []*mixedMember { return []*mixedMember{c.etcd, c.sluice} }

func (c *mixedCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// asUser returns a context with a token of user, issued at the given auth revision.
func (c *mixedCluster) asUser(user string, revision uint64) context.Context {
	claims := jwt.MapClaims{"username": user, "revision": revision, "exp": time.Now().Add(time.Hour).Unix()}
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(mixedJWTKey))
	c.must(err)
	return as(c.t.Context(), "token", token)
}

// asAdmin returns a context for administrative calls, which ignore the token's auth revision.
func (c *mixedCluster) asAdmin() context.Context { return c.asUser("root", 1) }

// requireRunning fails the test if m has exited.
func (c *mixedCluster) requireRunning(m *mixedMember) {
	select {
	case <-m.Exited():
		log := m.Log()
		c.t.Fatalf("%s exited:\n%s", m.kind, log[max(0, len(log)-5000):])
	default:
	}
}

// retry repeats an administrative call until it succeeds, for up to a minute.
func (c *mixedCluster) retry(call func(context.Context) error) {
	c.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(5 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(c.asAdmin(), 5*time.Second)
		err := call(ctx)
		cancel()
		if err == nil {
			return
		}
		for _, m := range c.members() {
			if m != nil {
				c.requireRunning(m)
			}
		}
		if time.Now().After(deadline) {
			c.t.Fatal(err)
		}
	}
}

// memberList is linearizable: when it returns, m has applied every entry committed before the call.
func (c *mixedCluster) memberList(m *mixedMember) (list *pb.MemberListResponse) {
	c.retry(func(ctx context.Context) (err error) {
		list, err = pb.NewClusterClient(m.conn).MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
		return err
	})
	return list
}

func (c *mixedCluster) catchUp() {
	for _, m := range c.members() {
		c.memberList(m)
	}
}

func (c *mixedCluster) authStatus() (status *pb.AuthStatusResponse) {
	c.retry(func(ctx context.Context) (err error) {
		status, err = pb.NewAuthClient(c.etcd.conn).AuthStatus(ctx, &pb.AuthStatusRequest{})
		return err
	})
	return status
}

// forward hands r to the etcd member as a follower forwards a proposal. It does not wait for the commit.
func (c *mixedCluster) forward(r *pb.InternalRaftRequest) {
	body := encoded(c.t, &raftpb.Message{
		Type: raftpb.MsgProp.Enum(), From: &c.sluice.id, To: &c.etcd.id,
		Entries: []*raftpb.Entry{{Data: encoded(c.t, r)}},
	})
	c.retry(func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.etcd.Peer+"/raft", bytes.NewReader(body))
		c.must(err)
		req.Header.Set("X-Etcd-Cluster-ID", strconv.FormatUint(c.clusterID, 16))
		req.Header.Set("X-Server-Version", "3.7.3")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		if resp.StatusCode != http.StatusNoContent {
			err = fmt.Errorf("forward a proposal: %s", resp.Status)
		}
		return errors.Join(err, resp.Body.Close())
	})
}

// bucketKey locates a record in a database.
type bucketKey struct{ bucket, key string }

type databaseContent map[bucketKey]string

func (d databaseContent) meta(key string) string { return d[bucketKey{"meta", key}] }

func (d databaseContent) compacting() bool {
	return d.meta("scheduledCompactRev") != d.meta("finishedCompactRev")
}

// database downloads a snapshot of m and returns every record of every bucket.
func (c *mixedCluster) database(m *mixedMember) databaseContent {
	path := filepath.Join(c.scratch, "snapshot.db")
	c.retry(func(ctx context.Context) error {
		var image []byte
		stream, err := pb.NewMaintenanceClient(m.conn).Snapshot(ctx, &pb.SnapshotRequest{})
		for err == nil {
			var part *pb.SnapshotResponse
			part, err = stream.Recv()
			image = append(image, part.GetBlob()...)
		}
		if !errors.Is(err, io.EOF) {
			return err
		}
		return os.WriteFile(path, image, 0o600)
	})
	db, err := bolt.Open(path, 0o600, &bolt.Options{ReadOnly: true})
	c.must(err)
	content := databaseContent{}
	err = db.View(func(tx *bolt.Tx) error {
		return tx.ForEach(func(name []byte, b *bolt.Bucket) error {
			return b.ForEach(func(k, v []byte) error {
				content[bucketKey{string(name), string(k)}] = string(v)
				return nil
			})
		})
	})
	c.must(errors.Join(err, db.Close()))
	return content
}

// requireSameDatabases compares the databases at the same log index, once compactions have finished. An etcd snapshot
// can show part of an entry that is being applied, so a difference counts when it is seen twice at one index.
func (c *mixedCluster) requireSameDatabases() {
	c.t.Helper()
	var differedAt string
	c.retry(func(context.Context) error {
		c.catchUp()
		want, got := c.database(c.etcd), c.database(c.sluice)
		if maps.Equal(want, got) {
			return nil
		}
		index := want.meta("consistent_index")
		if index == got.meta("consistent_index") && !want.compacting() && !got.compacting() &&
			want.meta("storageVersion") == got.meta("storageVersion") {
			if index == differedAt {
				c.t.Fatalf("the databases differ at index %#x:\n%s", index, databaseDiff(want, got))
			}
			differedAt = index
		}
		return fmt.Errorf("the databases do not settle:\n%s", databaseDiff(want, got))
	})
}

// databaseDiff lists the first records that differ.
func databaseDiff(etcd, sluice databaseContent) string {
	var lines []string
	onlyIn := func(kind string, a, b databaseContent) {
		for k, v := range a {
			if other, ok := b[k]; !ok || other != v {
				lines = append(lines, fmt.Sprintf("%s %.40q in %s: %.200q", k.bucket, k.key, kind, v))
			}
		}
	}
	onlyIn("etcd", etcd, sluice)
	onlyIn("Sluice", sluice, etcd)
	slices.Sort(lines)
	return strings.Join(lines[:min(len(lines), 10)], "\n")
}

// idlePeerURLs returns peer URLs for members that never start. The test's own servers refuse all requests there.
func idlePeerURLs(t *testing.T) (urls []string) {
	for range 4 {
		server := httptest.NewServer(http.NotFoundHandler())
		t.Cleanup(server.Close)
		urls = append(urls, server.URL)
	}
	return urls
}
