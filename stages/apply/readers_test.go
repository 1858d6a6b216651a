package apply

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/apply/mvcc"
	"sluice/tests/testkit/wait"
)

// holdInBatch applies r and keeps Run inside that batch until release is called.
func (m *member) holdInBatch(r *pb.InternalRaftRequest) (release func()) {
	gate := make(chan struct{})
	m.out.mu.Lock()
	m.out.gate = gate
	m.out.mu.Unlock()
	m.send(Batch{Entries: m.entries(r)})
	<-gate
	return func() { gate <- struct{}{} }
}

// The recaller waits for apply, apply for the writer, and the writer for every read transaction.
func TestRecallerHoldsNoTransactionWhileItWaitsForApply(t *testing.T) {
	dir := t.TempDir()
	m := start(t, dir, nil)
	for i := range 100 {
		m.do(put(fmt.Sprint("k", i), strings.Repeat("v", 400)))
	}
	m.stop()

	clock := gatedClock{open: make(chan time.Time)}
	m = start(t, dir, func(c *Config) { c.Clock = clock })
	defer m.stop()
	m.do(put("a", "1"))
	if _, err := m.stage.Hash(t.Context()); err != nil { // commits, so that the transaction of the start is an old one
		t.Fatal(err)
	}
	release := m.holdInBatch(put("a", "2"))
	defer release()
	close(clock.open)
	wait.For(m.t, "the recaller's slab", func() bool { return m.stage.work.Stats().Depth > 0 })
	if n := m.disk.ReadTransactions(); n != 1 {
		t.Errorf("%d read transactions are open, want only that of the published view", n)
	}
}

// gatedClock ends every wait once open is closed.
type gatedClock struct {
	realClock
	open chan time.Time
}

func (c gatedClock) After(time.Duration) <-chan time.Time { return c.open }

// A holder of a read transaction can get a view while apply waits for a remap, which waits for that holder.
func TestViewDoesNotWaitForARemap(t *testing.T) {
	dir := t.TempDir()
	m := start(t, dir, nil)
	m.do(put("uncached", "1"))
	m.stop()

	m = start(t, dir, func(c *Config) { c.Clock, c.UnreadViews = frozen{}, 1 })
	defer m.stop()
	m.out.blind.Store(true)
	stream, err := m.stage.Snapshot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = stream.Close() }()
	m.do(put("large", strings.Repeat("v", 2<<20)))
	wait.For(m.t, "the remap", m.disk.Draining)
	wait.For(m.t, "a view without a transaction", func() bool { return m.stage.views.current.Load().reader.Promised() })
	m.do(put("a", "1"))
	read := put("uncached", "2")
	read.Put.PrevKv = true
	m.send(Batch{Entries: m.entries(read)})
	wait.For(m.t, "apply's read", func() bool {
		stacks := make([]byte, 1<<20)
		return bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("(*base).wait"))
	})
	acquired := make(chan struct{})
	go func() {
		m.stage.View().Release()
		close(acquired)
	}()
	select {
	case <-acquired:
	case <-time.After(time.Minute):
		t.Error("View waits for apply")
	}
}

func (m *member) entries(r *pb.InternalRaftRequest) []*raftpb.Entry {
	return []*raftpb.Entry{m.entry(r)}
}

func TestViewAfterCloseRefusesReads(t *testing.T) {
	m := start(t, t.TempDir(), nil)
	m.do(put("a", "1"))
	m.do(put("a", "2"))
	before := m.stage.View()
	m.stop()
	for range 2 { // with and without another reader of the last view
		after := m.stage.View()
		if _, _, _, err := after.KV.HashKV(0); !errors.Is(err, mvcc.ErrEnded) || after.KV.Revision() != 3 {
			t.Errorf("a view after Close has revision %d and hashes with %v", after.KV.Revision(), err)
		}
		after.Release()
		if before != nil {
			if _, _, _, err := before.KV.HashKV(0); err != nil {
				t.Errorf("a view from before Close: %v", err)
			}
			before.Release()
			before = nil
		}
	}
	<-m.disk.Released()
}
