package member

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"sluice/stages/propose"
	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
)

// inBubble runs a test under fake time with mailboxes of each size. Time stands still while anything runs, the
// real disk included, so what is asserted of it does not depend on the machine.
func inBubble(t *testing.T, test func(t *testing.T, cfg Config, disk *faultyDisk)) {
	t.Helper()
	for name, boxes := range sizes {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "data")
			bubble.Test(t, func(t *testing.T) {
				disk := &faultyDisk{}
				cfg := testConfig(t, dir, boxes)
				cfg.Disk, cfg.SegmentBytes, cfg.SnapshotCount = disk, 4<<20, 10_000
				test(t, cfg, disk)
			})
		})
	}
}

// other proposes one of the rarer requests in the system lane.
func other(t *testing.T, m *Member, req *pb.InternalRaftRequest) wire.Result {
	t.Helper()
	r, err := m.Propose(t.Context(), &wire.Request{Other: req}, propose.System)
	if err != nil || r.Err != nil {
		t.Error(err, r.Err)
	}
	return r
}

func grant(t *testing.T, m *Member, id, ttl int64) {
	t.Helper()
	other(t, m, &pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: id, TTL: ttl}})
	r := request(fmt.Sprint("leased/", id), "v")
	r.Put.Lease = id
	if res, err := m.Propose(t.Context(), r, propose.Client); err != nil || res.Err != nil {
		t.Error(err, res.Err)
	}
}

// flood is many puts at once, each of a key of its own.
type flood struct {
	clients  sync.WaitGroup
	mu       sync.Mutex // guards results: written by every client
	results  []wire.Result
	answered atomic.Int64
	late     atomic.Int64
	refused  atomic.Int64
}

func (f *flood) start(t *testing.T, m *Member, name string, n, valueBytes int) {
	value := strings.Repeat("v", valueBytes)
	for i := range n {
		f.clients.Go(func() {
			r, err := m.Propose(t.Context(), request(fmt.Sprintf("%s/%d", name, i), value), propose.Client)
			switch {
			case err == nil && r.Err == nil:
				f.answered.Add(1)
				f.mu.Lock()
				f.results = append(f.results, r)
				f.mu.Unlock()
			case errors.Is(err, propose.ErrTimeout), errors.Is(err, context.DeadlineExceeded):
				f.late.Add(1)
			case errors.Is(err, propose.ErrTooManyRequests):
				f.refused.Add(1)
			default:
				t.Errorf("put: %v %v", err, r.Err)
			}
		})
	}
}

// once checks that every answered put has a revision of its own, and that each key that is there was written
// once. It returns how many there are.
func (f *flood) once(t *testing.T, m *Member, name string, n int) (found int64) {
	t.Helper()
	seen := map[int64]bool{}
	for _, r := range f.results {
		if seen[r.Revision] {
			t.Errorf("revision %d was given to two puts", r.Revision)
		}
		seen[r.Revision] = true
	}
	view := m.View()
	defer view.Release()
	for i := range n {
		encoded, ok := view.KV.Get(fmt.Appendf(nil, "%s/%d", name, i), view.KV.Revision())
		if !ok {
			continue
		}
		found++
		var kv wire.KeyValue
		if err := kv.Decode(encoded); err != nil {
			t.Fatal(err)
		}
		if kv.Version != 1 {
			t.Errorf("%s was applied %d times", kv.Key, kv.Version)
		}
	}
	return found
}

// bounded checks every mailbox against its limits.
func bounded(t *testing.T, m *Member) {
	t.Helper()
	for _, box := range m.mailboxes() {
		s := box.Stats()
		if s.HighWater > s.Capacity || s.BytesMax > 0 && s.Depth > 1 && s.Bytes > s.BytesMax {
			t.Errorf("mailbox %s held %d of %d messages, holds %d of %d bytes",
				s.Name, s.HighWater, s.Capacity, s.Bytes, s.BytesMax)
		}
	}
}

// gate stands before what apply logs: a log that does not take its lines holds apply up as anything else does
// that it waits for. With a negative WarningDuration there is a line for every entry.
type gate struct {
	zapcore.LevelEnabler
	pass atomic.Pointer[func()] // nil: open
}

func (g *gate) With([]zapcore.Field) zapcore.Core { return g }
func (g *gate) Sync() error                       { return nil }
func (g *gate) Check(e zapcore.Entry, c *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	return c.AddCore(e, g)
}
func (g *gate) Write(e zapcore.Entry, _ []zapcore.Field) error {
	if pass := g.pass.Load(); pass != nil && e.LoggerName == "apply" {
		(*pass)()
	}
	return nil
}

// shut has pass called before each line.
func (g *gate) shut(pass func()) { g.pass.Store(&pass) }

// An apply that is 5000 entries behind: further requests are refused at once, what was taken is applied when
// it goes on, and then all is as before.
func TestSlowApply(t *testing.T) {
	inBubble(t, func(t *testing.T, cfg Config, _ *faultyDisk) {
		g := &gate{LevelEnabler: zap.InfoLevel}
		cfg.Logger, cfg.WarningDuration, cfg.PriorityRequest = zap.New(g), -1, true
		m := run(t, cfg)
		put(t, m, "before", "v")
		grant(t, m, 1, 2)
		term, base := m.Term(), m.AppliedIndex()
		closed := make(chan struct{})
		open := sync.OnceFunc(func() { close(closed) })
		defer open()
		g.shut(func() { <-closed })
		f := &flood{}
		f.start(t, m, "k", 5000, 10)
		synctest.Wait()
		if gap := m.CommitIndex() - m.AppliedIndex(); gap != 5000 || m.AppliedIndex() != base {
			t.Errorf("%d entries committed and not applied", gap)
		}
		f.start(t, m, "at the limit", 1, 10)
		synctest.Wait()
		if n := f.refused.Load(); n != 0 {
			t.Errorf("%d refused at a gap of 5000", n)
		}
		f.start(t, m, "above", 100, 10)
		synctest.Wait()
		if n := f.refused.Load(); n != 100 {
			t.Errorf("%d of 100 refused at a gap of 5001", n)
		}
		// The lease runs out meanwhile. Its revocation still passes, and takes effect in its turn.
		time.Sleep(3 * time.Second)
		synctest.Wait()
		if gap := m.CommitIndex() - m.AppliedIndex(); gap != 5002 {
			t.Errorf("gap of %d, want the revocation to be the 5002nd entry", gap)
		}
		if st := m.replicate.Standing(); !st.Leading || st.Term != term || !m.replicate.Fresh() {
			t.Errorf("leadership lost: %+v", st)
		}
		bounded(t, m)
		// A linearizable read waits for apply; a serializable one does not.
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		if err := m.Barrier(ctx, nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a linearizable read was answered with a view that is behind: %v", err)
		}
		cancel()
		if get(m, "before") != "v" {
			t.Error("a serializable read is not answered")
		}
		open()
		f.clients.Wait()
		if f.answered.Load() != 5001 || f.once(t, m, "k", 5000) != 5000 {
			t.Errorf("%d answered, %d late", f.answered.Load(), f.late.Load())
		}
		if err := m.Barrier(t.Context(), nil); err != nil {
			t.Error(err)
		}
		if get(m, "leased/1") != "" {
			t.Error("the lease lives on")
		}
		put(t, m, "after", "v")
		stop(t, m)
	})
}
