//go:build integration || long

package embed_test

import (
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"sluice/server/embed"
	"sluice/tests/testkit/wait"
)

// relay forwards TCP connections. It halts the first one that carries haltAfter bytes, until breakHalted is called.
type relay struct {
	listener    net.Listener
	target      atomic.Pointer[string] // nil: close new connections
	haltAfter   int64
	haltOnce    sync.Once
	halted      chan struct{}
	broken      chan struct{}
	breakHalted func()
}

func newRelay(t *testing.T, haltAfter int64) *relay {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	r := &relay{listener: l, haltAfter: haltAfter, halted: make(chan struct{}), broken: make(chan struct{})}
	r.breakHalted = sync.OnceFunc(func() { close(r.broken) })
	t.Cleanup(func() { must(t, l.Close()) })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go r.forward(c)
		}
	}()
	return r
}

func (r *relay) forward(in net.Conn) {
	defer func() { _ = in.Close() }()
	target := r.target.Load()
	if target == nil {
		return
	}
	out, err := net.Dial("tcp", *target)
	if err != nil {
		return
	}
	defer func() { _ = out.Close() }()
	go func() {
		_, _ = io.Copy(in, out)
		_ = in.Close()
	}()
	if _, err := io.CopyN(out, in, r.haltAfter); err != nil {
		return
	}
	first := false
	r.haltOnce.Do(func() { first = true })
	if first {
		close(r.halted)
		<-r.broken
		return
	}
	_, _ = io.Copy(out, in)
}

const joinQuota = 40 << 20

// joining is a leader with 4 MB of live data, and a learner whose snapshot transfer is halted.
type joining struct {
	leader, learner *embed.Member
	client          *clientv3.Client
	relay           *relay
	logs            *observer.ObservedLogs // of both members
}

func startJoining(t *testing.T) *joining {
	core, logs := observer.New(zap.InfoLevel)
	flags := []string{
		fmt.Sprint("--quota-backend-bytes=", joinQuota), "--snapshot-catchup-entries=10", "--snapshot-count=20",
		"--unsafe-no-fsync",
	}
	j := &joining{relay: newRelay(t, 6<<20), logs: logs}
	j.leader = startReady(t, embed.Config{Name: "a", DataDir: t.TempDir(), Flags: flags, Logger: zap.New(core)})
	j.client = connect(t, j.leader.ClientURLs())
	j.rewrite(t, 4)
	url := "http://" + j.relay.listener.Addr().String()
	_, err := j.client.MemberAddAsLearner(wait.Context(t), []string{url})
	must(t, err)
	j.learner, err = embed.Start(wait.Context(t), embed.Config{
		Name: "b", DataDir: t.TempDir(), Logger: zap.New(core),
		Flags: append(flags, "--initial-cluster-state=existing", "--initial-advertise-peer-urls="+url,
			"--initial-cluster=a="+j.leader.PeerURLs()[0]+",b="+url),
	})
	must(t, err)
	t.Cleanup(func() {
		j.relay.breakHalted()
		must(t, j.learner.Close())
	})
	j.relay.target.Store(new(strings.TrimPrefix(j.learner.Config().PeerURLs[0], "http://")))
	select {
	case <-j.relay.halted:
	case <-wait.Context(t).Done():
		t.Fatal("no snapshot was sent")
	}
	return j
}

// rewrite replaces the live data, and compacts after each round.
func (j *joining) rewrite(t *testing.T, rounds int) {
	t.Helper()
	for round := range rounds {
		var revision int64
		for i := range 40 {
			r, err := j.client.Put(wait.Context(t), fmt.Sprint("k", i), strings.Repeat(string(rune('a'+round)), 100_000))
			must(t, err)
			revision = r.Header.Revision
		}
		_, err := j.client.Compact(wait.Context(t), revision, clientv3.WithCompactPhysical())
		must(t, err)
	}
}

func TestLostSnapshotReceiverDoesNotFillTheLeader(t *testing.T) {
	for name, dies := range map[string]bool{"stalled": false, "dead": true} {
		t.Run(name, func(t *testing.T) {
			j := startJoining(t)
			target := j.relay.target.Load()
			if dies {
				j.relay.target.Store(nil)
				j.relay.breakHalted()
			}
			j.rewrite(t, 12) // more than the quota
			status, err := j.client.Status(wait.Context(t), j.leader.ClientURLs()[0])
			must(t, err)
			t.Logf("the database has %.1f MiB", float64(status.DbSize)/(1<<20))

			j.relay.target.Store(target)
			j.relay.breakHalted()
			must(t, j.learner.WaitReady(wait.Context(t)))
		})
	}
}

func TestBrokenSnapshotTransferResumesWhileTheLeaderTakesWrites(t *testing.T) {
	j := startJoining(t)
	j.rewrite(t, 1) // reuses free pages in the part that was sent
	j.relay.breakHalted()
	must(t, j.learner.WaitReady(wait.Context(t)))
	sent := j.logs.FilterMessage("sending database snapshot").Len()
	resumed := j.logs.FilterMessage("resuming the transfer of a database snapshot").Len()
	if sent != 1 || resumed == 0 {
		t.Errorf("%d snapshots were sent and %d resumed", sent, resumed)
	}
}
