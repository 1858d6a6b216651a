//go:build long

package operations

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

func TestSoleMemberStaysFencedUntilMarkerIsDeleted(t *testing.T) {
	t.Parallel()
	d := startCluster(t, testkit.Sluice(t)).Members[0]
	check(t, errOf(connect(t, "", d).Put(bounded(t), "k", "v")))
	stopAndFence(t, d)
	socket := filepath.Join(filepath.Dir(d.Dir), "notify")
	systemd, err := net.ListenPacket("unixgram", socket)
	check(t, err)
	defer func() { check(t, systemd.Close()) }()
	d.Env = append(d.Env, "NOTIFY_SOCKET="+socket)
	check(t, d.Spawn())

	check(t, systemd.SetReadDeadline(time.Now().Add(waitTimeout)))
	message := make([]byte, 256)
	if n, _, err := systemd.ReadFrom(message); err != nil || !bytes.Contains(message[:n], []byte("READY=1")) {
		t.Fatalf("systemd received %q, %v", message[:n], err)
	}
	awaitFencedProbe(t, d)
	awaitFencePage(t, d.Client+"/health", "", 503, "FENCED")
	awaitFencePage(t, d.Client+"/livez", "", 200, "ok")
	awaitFencePage(t, d.Peer+"/members/hashkv", "", 503, "fenced")
	awaitFencePage(t, d.Client+"/v3/kv/put", `{"key": "aw=="}`, 503, "fenced")
	awaitFencePage(t, d.Client+"/v3/watch", `{"create_request": {"key": "aw=="}}`, 503, "fenced")
	awaitFencePage(t, d.Client+"/v3/maintenance/status", "{}", 200, "member is fenced: data differs")
	metrics, err := d.Scrape(bounded(t))
	if refused := metrics["sluice_fence_refused_requests_total"]; err != nil || refused < 2 {
		t.Errorf("%v refusals were counted: %v", refused, err)
	}

	check(t, d.Stop())
	check(t, os.Remove(fenceMarker(d)))
	check(t, d.Start(t.Context()))
	awaitFencePage(t, d.Client+"/v3/kv/range", `{"key": "aw=="}`, 200, `"value":"dg=="`)
}

func TestOtherProgramsIgnoreFenceMarker(t *testing.T) {
	t.Parallel()
	sluice := testkit.Sluice(t)
	d := startCluster(t, sluice).Members[0]
	check(t, errOf(connect(t, "", d).Put(bounded(t), "k", "v")))
	stopAndFence(t, d)
	for _, program := range []string{need.Oracle(t).Etcd, need.FirstRelease(t)} {
		startAs(t, d, program)
		awaitFencePage(t, d.Client+"/v3/kv/range", `{"key": "aw=="}`, 200, `"value":"dg=="`)
		check(t, d.Stop())
	}
	d.Program = sluice
	check(t, d.Spawn())
	awaitFencedProbe(t, d)
}

func TestFencedMemberKeepsWipedPeerFromRejoining(t *testing.T) {
	t.Parallel()
	program := testkit.Sluice(t)
	c := startCluster(t, program, program)
	fenced, wiped := c.Members[0], c.Members[1]
	check(t, errOf(connect(t, "", fenced).Put(bounded(t), "k", "v"))) // it has applied both members' attributes
	wiped.Kill()
	check(t, os.RemoveAll(wiped.Dir))
	stopAndFence(t, fenced)
	check(t, fenced.Spawn())
	awaitFencePage(t, fenced.Peer+"/members", "", 200, wiped.Client)
	awaitFencedProbe(t, fenced)
	if err := wiped.Start(t.Context()); err == nil || !strings.Contains(err.Error(), "already been bootstrapped") {
		t.Fatalf("starting the wiped member: got %v, want a refusal", err)
	}
}

// fenceLoad is a stock client of all members that writes, reads, renews a lease and watches.
type fenceLoad struct {
	client       *clientv3.Client
	lease        clientv3.LeaseID
	acknowledged sync.Map // keys
	watched      sync.Map // keys
	rounds       atomic.Int64
	strict       atomic.Int64 // odd while no round may fail
	stop         func()
}

func startFenceLoad(t *testing.T, c *process.Cluster) *fenceLoad {
	l := &fenceLoad{client: connect(t, "", c.Members...)}
	lease, err := l.client.Grant(bounded(t), 60)
	check(t, err)
	l.lease = lease.ID
	ctx, cancel := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	l.stop = func() { cancel(); writers.Wait() }
	t.Cleanup(l.stop)
	for writer := range 3 {
		writers.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				phase := l.strict.Load()
				err := l.round(ctx, fmt.Sprint("load/", writer, "/", n))
				if err != nil && phase%2 == 1 && phase == l.strict.Load() && !causedByElection(err) {
					t.Errorf("while a member was fenced: %v", err)
				}
				l.rounds.Add(1)
				time.Sleep(5 * time.Millisecond)
			}
		})
	}
	events := l.client.Watch(t.Context(), "load/", clientv3.WithPrefix(), clientv3.WithRev(lease.Revision+1))
	go func() {
		for r := range events {
			for _, e := range r.Events {
				l.watched.Store(string(e.Kv.Key), true)
			}
		}
	}()
	return l
}

// causedByElection recognizes the errors that an overloaded machine can cause at any time.
func causedByElection(err error) bool {
	return slices.ContainsFunc([]string{"timed out", "no leader", "leader changed", "proposal dropped"},
		func(text string) bool { return strings.Contains(err.Error(), text) })
}

func (l *fenceLoad) round(ctx context.Context, key string) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	_, err := l.client.Put(ctx, key, "v", clientv3.WithLease(l.lease))
	if err == nil {
		l.acknowledged.Store(key, true)
		err = errors.Join(errOf(l.client.Get(ctx, key)), errOf(l.client.KeepAliveOnce(ctx, l.lease)))
	}
	return err
}

// advance waits for more rounds.
func (l *fenceLoad) advance(t *testing.T) {
	t.Helper()
	want := l.rounds.Load() + 60
	eventually(t, func(context.Context) error {
		if l.rounds.Load() < want {
			return errors.New("the load is stuck")
		}
		return nil
	})
}

// expectFailover checks that the fenced member d does not stay leader, and that clients do not notice it.
func (l *fenceLoad) expectFailover(t *testing.T, d *process.Daemon) {
	t.Helper()
	awaitFencedProbe(t, d)
	eventually(t, func(ctx context.Context) error {
		st, err := d.Status(ctx)
		if err == nil && (st.Leader == 0 || st.Leader == st.Header.MemberId) {
			return errors.New("no other member leads")
		}
		return err
	})
	l.strict.Add(1)
	l.advance(t)
	l.strict.Add(1)
	awaitFencedProbe(t, d)
}

// verify stops the load and checks that every acknowledged write is stored and was watched.
func (l *fenceLoad) verify(t *testing.T) {
	t.Helper()
	l.stop()
	r, err := l.client.Get(bounded(t), "load/", clientv3.WithPrefix())
	check(t, err)
	stored := map[string]bool{}
	for _, kv := range r.Kvs {
		stored[string(kv.Key)] = true
	}
	eventually(t, func(context.Context) error {
		for key := range l.acknowledged.Range {
			if _, watched := l.watched.Load(key); !watched || !stored[key.(string)] {
				return fmt.Errorf("%s: stored is %t, watched is %t", key, stored[key.(string)], watched)
			}
		}
		return nil
	})
}

// replaceWhilePaused replaces text in the database file of a running member, and reports whether it was there.
func replaceWhilePaused(t *testing.T, d *process.Daemon, from, to string) (found bool) {
	check(t, d.Signal(syscall.SIGSTOP))
	f, err := os.OpenFile(filepath.Join(d.Dir, "member", "snap", "db"), os.O_RDWR, 0)
	check(t, err)
	defer func() { check(t, errors.Join(f.Close(), d.Signal(syscall.SIGCONT))) }()
	data, err := io.ReadAll(f)
	check(t, err)
	for at := 0; ; at++ {
		next := bytes.Index(data[at:], []byte(from))
		if next < 0 {
			return found
		}
		at, found = at+next, true
		check(t, errOf(f.WriteAt([]byte(to), int64(at))))
	}
}

func TestClientsFailOverFromFencedLeader(t *testing.T) {
	t.Parallel()
	program := testkit.Sluice(t)
	c := newCluster(t, program, program, program)
	for _, d := range c.Members {
		d.Extra = append(d.Extra, "--scrub-interval=500ms")
	}
	check(t, c.Start(t.Context()))
	d := c.Members[0]
	makeLeader(t, "", c, d)
	// The large values keep the load away from the page of the first key.
	only, filler := connect(t, "", d), strings.Repeat("x", 8<<10)
	for _, value := range []string{"original value", filler, filler, filler, filler, filler, filler, "last value"} {
		check(t, errOf(only.Put(bounded(t), "k", value)))
	}
	eventually(t, func(context.Context) error {
		if db, err := os.ReadFile(filepath.Join(d.Dir, "member/snap/db")); !bytes.Contains(db, []byte("last value")) {
			return errors.Join(errors.New("the values are not in the database yet"), err)
		}
		return nil
	})
	l := startFenceLoad(t, c)
	l.advance(t)
	if !replaceWhilePaused(t, d, "original value", "modified value") {
		t.Fatal("the value is not in the database")
	}
	l.expectFailover(t, d)

	d.Kill()
	d.Extra = append(d.Extra, "--scrub-interval=0")
	check(t, d.Spawn())
	l.expectFailover(t, d)
	l.verify(t)
}

func TestFencedMemberReturnsLeadershipToEtcd(t *testing.T) {
	t.Parallel()
	etcd := need.Oracle(t).Etcd
	c := startCluster(t, testkit.Sluice(t), etcd, etcd)
	d, l := c.Members[0], startFenceLoad(t, c)
	stopAndFence(t, d)
	check(t, d.Spawn())
	l.expectFailover(t, d)
	st, err := d.Status(bounded(t))
	check(t, err)
	clients := []*clientv3.Client{connect(t, "", c.Members[1]), connect(t, "", c.Members[2])}
	eventually(t, func(ctx context.Context) error {
		if strings.Contains(d.Log(), "because this member is fenced") {
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, time.Second) // etcd polls, and can miss the short leadership
		defer cancel()
		for _, client := range clients {
			_, _ = client.MoveLeader(ctx, st.Header.MemberId) // only the leader accepts the request
		}
		return errors.New("the fenced member has not led")
	})
	l.expectFailover(t, d)
	l.verify(t)
}
