package autodefrag

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply"
	"sluice/stages/apply/members"
	"sluice/tracing"
	"sluice/tracing/metrics"
)

// fakeMember has a file that is mostly free. Its cached view of its one peer is always empty.
type fakeMember struct {
	local, peer         announce.Status
	barrierErr, peerErr error
	roomErr             error
	copies              int
	duringCopy          func() error
}

func (m *fakeMember) DBSize() (total, inUse, quota int64)  { return 200 * mib, mib, testQuota }
func (m *fakeMember) Tables() apply.Tables                 { return apply.Tables{} }
func (m *fakeMember) Leader() uint64                       { return self }
func (m *fakeMember) ActiveSince(uint64) time.Time         { return epoch }
func (m *fakeMember) LowSpace() error                      { return nil }
func (m *fakeMember) Peer(uint64) (announce.Status, bool)  { return announce.Status{}, false }
func (m *fakeMember) Update(change func(*announce.Status)) { change(&m.local) }
func (m *fakeMember) Local() announce.Status               { return m.local }
func (m *fakeMember) checkRoom(int64, bool) error          { return m.roomErr }

func (m *fakeMember) Barrier(context.Context, *tracing.Trip) error { return m.barrierErr }
func (m *fakeMember) Fetch(context.Context, uint64) (announce.Status, error) {
	return m.peer, m.peerErr
}

func (m *fakeMember) Defragment(context.Context) error {
	m.copies++
	return m.duringCopy()
}

func newTestWorker() (*Worker, *fakeMember) {
	m := &fakeMember{duringCopy: func() error { return nil }}
	env := worker.Env{ID: self, Log: zap.NewNop(), Election: time.Second, RequestTimeout: time.Second}
	return New(env, Config{
		Member: m, Board: m, Metrics: NewMetrics(prometheus.NewRegistry()), CheckRoom: m.checkRoom,
		CompactRevision: func() int64 { return 0 },
		Members:         func() []members.Member { return []members.Member{{ID: 1}, {ID: self}} },
	}), m
}

func TestWorkerStartsOnlyOnceNothingObjects(t *testing.T) {
	for name, object := range map[string]func(*fakeMember){
		"peer is defragmenting": func(m *fakeMember) { m.peer.Defragmenting = true },
		"peer is slow":          func(m *fakeMember) { m.peerErr = context.DeadlineExceeded },
		"no quorum":             func(m *fakeMember) { m.barrierErr = context.DeadlineExceeded },
		"no room":               func(m *fakeMember) { m.roomErr = errors.New("full") },
		"fenced":                func(m *fakeMember) { m.local.Fenced = true },
	} {
		w, m := newTestWorker()
		object(m)
		w.review(t.Context())
		if m.copies != 0 || m.local.Defragmenting {
			t.Errorf("%s: %d copies, status %+v", name, m.copies, m.local)
		}
		*m = fakeMember{peerErr: errors.New("not a Sluice member"), duringCopy: m.duringCopy}
		w.review(t.Context())
		if m.copies != 1 || m.local.Defragmenting || m.local.DefragDue {
			t.Errorf("after %s: %d copies, status %+v", name, m.copies, m.local)
		}
	}
}

func TestRunningCopyIsAbortedByAFenceOrLackOfRoom(t *testing.T) {
	for name, change := range map[string]func(*fakeMember){
		"fence": func(m *fakeMember) { m.local.Fenced = true },
		"room":  func(m *fakeMember) { m.roomErr = errors.New("full") },
	} {
		w, m := newTestWorker()
		m.duringCopy = func() error {
			if err := w.CheckCopy(1); err != nil || !m.local.Defragmenting {
				t.Errorf("%s: at the start: %v, status %+v", name, err, m.local)
			}
			change(m)
			return w.CheckCopy(1)
		}
		w.review(t.Context())
		if got := metrics.Value(w.cfg.Metrics.failures); got != 1 {
			t.Errorf("%s: %v failures, want 1", name, got)
		}
		if err := w.CheckCopy(1); err != nil {
			t.Errorf("%s: an operator's copy is limited too: %v", name, err)
		}
	}
}
