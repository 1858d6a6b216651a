package operations

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
)

const (
	repairedLine = `"repaired the database"`
	// soughtValue is in the middle of the oldest keys. No later write touches its page.
	soughtValue = "the value to damage"
)

// repairCluster is three members with --auto-repair, and the keys that they have acknowledged.
type repairCluster struct {
	*process.Cluster
	t    *testing.T
	keys map[string]string
}

func newRepairCluster(t *testing.T, flags ...string) *repairCluster {
	program := testkit.Sluice(t)
	c := &repairCluster{newCluster(t, program, program, program), t, map[string]string{}}
	for _, d := range c.Members {
		d.Extra = slices.Concat(d.Extra, []string{
			"--auto-repair", "--heartbeat-interval=30", "--election-timeout=300", "--snapshot-count=50",
		}, flags)
	}
	return c
}

// start starts the cluster and commits keys on several pages to each member's database. The history is compacted, so
// a member cannot tell by itself that a key is missing.
func (c *repairCluster) start() *repairCluster {
	t := c.t
	check(t, c.Start(t.Context()))
	client := connect(t, "", c.Members...)
	for i := range 60 {
		key, value := fmt.Sprint("old/", i), strings.Repeat("v", 400)
		if i == 30 {
			value += soughtValue
		}
		eventually(t, func(ctx context.Context) error { return errOf(client.Put(ctx, key, value)) })
		c.keys[key] = value
	}
	eventually(t, func(ctx context.Context) error {
		put, err := client.Put(ctx, "k", "v")
		if err != nil {
			return err
		}
		return errOf(client.Compact(ctx, put.Header.Revision))
	})
	for _, d := range c.Members {
		eventually(t, func(context.Context) error {
			if !bytes.Contains(c.read(databaseOf(d)), []byte("finishedCompactRev")) {
				return errors.New("the compaction is not in the database file yet")
			}
			return nil
		})
	}
	return c
}

func databaseOf(d *process.Daemon) string    { return filepath.Join(d.Dir, "member/snap/db") }
func oldDatabaseOf(d *process.Daemon) string { return databaseOf(d) + ".before-repair" }

func (c *repairCluster) read(path string) []byte {
	c.t.Helper()
	data, err := os.ReadFile(path)
	check(c.t, err)
	return data
}

// pageDamage changes a leaf page that holds soughtValue.
type pageDamage func(page []byte)

func changeValue(page []byte) { page[bytes.Index(page, []byte(soughtValue))] = 'T' }
func zeroPage(page []byte)    { clear(page) }

// dropKey lowers the page's element count.
func dropKey(page []byte) {
	binary.NativeEndian.PutUint16(page[10:], binary.NativeEndian.Uint16(page[10:])-1)
}

// damage changes every page of d's database that holds soughtValue, free ones too. It writes in place, so d may be
// running.
func (c *repairCluster) damage(d *process.Daemon, change pageDamage) {
	c.t.Helper()
	f, err := os.OpenFile(databaseOf(d), os.O_WRONLY, 0)
	check(c.t, err)
	data, size := c.read(databaseOf(d)), os.Getpagesize()
	changed := 0
	for offset := 0; offset < len(data); offset += size {
		if page := data[offset : offset+size]; bytes.Contains(page, []byte(soughtValue)) {
			change(page)
			check(c.t, errOf(f.WriteAt(page, int64(offset))))
			changed++
		}
	}
	check(c.t, f.Close())
	if changed == 0 {
		c.t.Fatalf("%s does not hold the value", databaseOf(d))
	}
}

// awaitLog waits until d has logged text count times.
func (c *repairCluster) awaitLog(d *process.Daemon, text string, count int) {
	c.t.Helper()
	patiently.Log(c.t, d, text, count)
}

// write puts new keys through all members until stop is called.
func (c *repairCluster) write() (stop func()) {
	client := connect(c.t, "", c.Members...)
	ctx, cancel := context.WithCancel(c.t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			key := fmt.Sprint("new/", n)
			attempt, done := context.WithTimeout(ctx, attemptTimeout)
			if errOf(client.Put(attempt, key, key)) == nil {
				c.keys[key] = key
			}
			done()
			time.Sleep(10 * time.Millisecond)
		}
	})
	stop = func() { cancel(); writer.Wait() }
	c.t.Cleanup(stop)
	return stop
}

// verify waits until every member serves every acknowledged key.
func (c *repairCluster) verify() {
	c.t.Helper()
	for _, d := range c.Members {
		client := connect(c.t, "", d)
		var all *clientv3.GetResponse
		eventually(c.t, func(ctx context.Context) (err error) {
			if all, err = client.Get(ctx, "", clientv3.WithPrefix()); err != nil {
				return fmt.Errorf("%w\n%s", err, d.Log())
			}
			return nil
		})
		stored := map[string]string{}
		for _, kv := range all.Kvs {
			stored[string(kv.Key)] = string(kv.Value)
		}
		for key, value := range c.keys {
			if stored[key] != value {
				c.t.Fatalf("%s has lost or changed %s", d.Name, key)
			}
		}
	}
}

// expectRefusedStart starts d and waits for it to exit with text in its log.
func (c *repairCluster) expectRefusedStart(d *process.Daemon, text string) {
	c.t.Helper()
	if err := d.Start(c.t.Context()); err == nil || !strings.Contains(d.Log(), text) || d.State().ExitCode() != 1 {
		c.t.Fatalf("got %v, want exit status 1 and %q", err, text)
	}
}

func TestDamagedDatabaseIsRepairedOnceAtStart(t *testing.T) {
	t.Parallel()
	c := newRepairCluster(t).start()
	d := c.Members[2]
	d.Kill()
	c.damage(d, zeroPage)
	damaged := c.read(databaseOf(d))
	check(t, d.Spawn())
	c.awaitLog(d, repairedLine, 1)
	c.verify()

	d.Kill()
	c.damage(d, zeroPage)
	c.expectRefusedStart(d, "an earlier repair left")
	if !bytes.Equal(c.read(oldDatabaseOf(d)), damaged) {
		t.Error("the old database was changed")
	}
}

func TestDamageUnderLoadIsFencedAndRepaired(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, role := range []string{"follower", "leader"} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			// The refill of the value cache after a repair could read the next damage before the scrubber does. The member
			// would then stop and be repaired without a verdict.
			c := newRepairCluster(t, "--scrub-interval=200ms", "--value-cache-bytes=-1").start()
			d := c.Members[2]
			for _, member := range c.Members { // leaves no free page with the value, which a commit could be reusing
				client := connect(t, "", member)
				eventually(t, func(ctx context.Context) error { return errOf(client.Defragment(ctx, member.Client)) })
			}
			stop := c.write()
			for i, change := range []pageDamage{changeValue, dropKey, zeroPage} {
				makeLeader(t, "", c.Cluster, map[string]*process.Daemon{"leader": d, "follower": c.Members[0]}[role])
				c.damage(d, change)
				c.awaitLog(d, "fenced this member", i+1)
				c.awaitLog(d, repairedLine, i+1)
				c.awaitLog(d, "lifted the fence", i+1)
				check(t, os.Remove(oldDatabaseOf(d)))
			}
			stop()
			c.verify()
			if strings.Contains(testkit.WholeLog(t, c.Members[:2]...), "fenced this member") {
				t.Error("an intact member was fenced")
			}
			t.Logf("%d acknowledged writes", len(c.keys))
		})
	}
}

func TestRemovedDatabaseIsRepairedAndEtcdOpensIt(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	etcd := need.Oracle(t).Etcd
	c := newRepairCluster(t).start()
	d := c.Members[2]
	stop := c.write()
	check(t, os.Remove(databaseOf(d))) // the running member stops and restarts by itself
	c.awaitLog(d, "lifted the fence", 1)
	d.Kill()
	check(t, os.Remove(databaseOf(d)))
	check(t, d.Spawn())
	c.awaitLog(d, repairedLine, 1)
	d.Kill()
	if _, err := os.Stat(oldDatabaseOf(d)); err == nil {
		t.Error("an empty database was kept, and would block the next repair")
	}
	d.Extra = slices.DeleteFunc(d.Extra, func(flag string) bool { return flag == "--auto-repair" })
	startAs(t, d, etcd)
	stop()
	c.verify()
}

// peerRequest sends a request to one of d's peer endpoints, as a member of the given cluster.
func peerRequest(ctx context.Context, d *process.Daemon, cluster uint64, name, body string) (string, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, d.Peer+"/sluice/"+name, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	r.Header.Set("X-Etcd-Cluster-Id", fmt.Sprintf("%x", cluster))
	r.Header.Set("X-Server-Version", "3.7.0")
	r.Header.Set("X-Sluice-Version", "1")
	client := d.HTTP()
	defer client.CloseIdleConnections()
	response, err := client.Do(r)
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(response.Body)
	return string(text), errors.Join(err, response.Body.Close())
}

func (c *repairCluster) expectResponse(d *process.Daemon, cluster uint64, name, body, want string) {
	c.t.Helper()
	eventually(c.t, func(ctx context.Context) error {
		got, err := peerRequest(ctx, d, cluster, name, body)
		if err == nil && !strings.Contains(got, want) {
			err = fmt.Errorf("%s responded %.200q to %s, want %q", d.Name, got, body, want)
		}
		return err
	})
}

func TestRepairWaitsForQuorumAndAnnouncesItself(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	c := newRepairCluster(t).start()
	down, d := c.Members[1], c.Members[2]
	status, err := connect(t, "", d).Status(bounded(t), d.Client)
	check(t, err)
	down.Kill()
	d.Kill()
	c.damage(d, zeroPage)
	damaged := c.read(databaseOf(d))
	check(t, d.Spawn())
	c.awaitLog(d, "repair is waiting", 1)
	c.expectResponse(d, status.Header.ClusterId, "status", "", `"repairing":true`)
	c.expectResponse(d, status.Header.ClusterId+1, "status", "", "cluster ID mismatch")
	check(t, d.Stop())
	if wait := d.State().Sys().(syscall.WaitStatus); wait.Signal() != syscall.SIGTERM {
		t.Errorf("the waiting member ended with %v, want SIGTERM", d.State())
	}
	if !bytes.Equal(c.read(databaseOf(d)), damaged) {
		t.Error("the database was changed without a donor")
	}

	check(t, d.Spawn())
	check(t, down.Spawn()) // it has had no scrub pass since
	c.awaitLog(d, repairedLine, 1)
	c.verify()
}

func TestDonorGuardsItsDatabase(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	c := newRepairCluster(t)
	donor, disabled, requester := c.Members[0], c.Members[1], c.Members[2]
	disabled.Extra = append(disabled.Extra, "--auto-repair=false")
	c.start()
	status, err := connect(t, "", requester).Status(bounded(t), requester.Client)
	check(t, err)
	cluster, id := status.Header.ClusterId, status.Header.MemberId
	from := func(id uint64) string { return fmt.Sprintf(`{"member":%d,"applyVersion":1}`, id) }

	c.expectResponse(donor, cluster, "repair", from(id), soughtValue)
	c.expectResponse(donor, cluster+1, "repair", from(id), "cluster ID mismatch")
	c.expectResponse(donor, cluster, "repair", from(id+1), "not a member")
	c.expectResponse(donor, cluster, "repair", "{", "decode repair request")
	c.expectResponse(disabled, cluster, "repair", from(id), "without --auto-repair")
	enableAuth(t, donor)
	c.expectResponse(donor, cluster, "repair", from(id), "does not require peer certificates")
}

func TestRepairWithAuthUsesPeerCertificates(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	ca := pki.NewCA(t, "peers")
	flags := append(testkit.TLSFlags(t, "--peer-", ca, ca.Issue(t, "peer")), "--peer-client-cert-auth")
	c := newRepairCluster(t, flags...)
	c.SecurePeers()
	c.start()
	enableAuth(t, c.Members[0])
	d := c.Members[2]
	d.Kill()
	c.damage(d, zeroPage)
	check(t, d.Spawn())
	c.awaitLog(d, "lifted the fence", 1)
	client := connect(t, "root", d)
	eventually(t, func(ctx context.Context) error {
		got, err := client.Get(ctx, "old/30")
		if err == nil && (len(got.Kvs) != 1 || string(got.Kvs[0].Value) != c.keys["old/30"]) {
			t.Fatalf("got %v", got.Kvs)
		}
		return err
	})
}
