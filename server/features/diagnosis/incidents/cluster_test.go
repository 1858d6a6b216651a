package incidents

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"

	"sluice/internal/calls"
	"sluice/internal/event"
	"sluice/internal/loads"
	"sluice/internal/sleep"
	"sluice/server/features/diagnosis/statuspage"
	"sluice/server/report"
	"sluice/stages/apply/members"
	"sluice/tests/testkit/wait"
	"sluice/tracing"
	"sluice/tracing/metrics"
	"sluice/tracing/tracer"
)

// fakeCluster is three members in virtual time, with real counters and rules. Each serves ten writes a second.
type fakeCluster struct {
	t       *testing.T
	members []*fakeMember
	joining atomic.Bool // no member knows any member
	looks   atomic.Int64
}

type fakeMember struct {
	*fakeCluster
	id      uint64
	dir     string
	history *History
	events  *event.Log
	stop    func()                                         // in order
	offset  atomic.Int64                                   // of its clock
	store   func(write func([]byte) error, b []byte) error // nil for a working disk

	run      atomic.Pointer[fakeRun] // nil while it is down
	crashing atomic.Bool
	cut      atomic.Bool                   // it reaches no other member
	frozen   atomic.Pointer[chan struct{}] // closed when it runs again
	rejects  atomic.Bool                   // half of its attempts
	fails    atomic.Bool                   // all of its writes
}

// fakeRun is one process of a member.
type fakeRun struct {
	history *History
	page    *statuspage.Pipeline
	metrics *metrics.Metrics
}

func newFakeCluster(t *testing.T) *fakeCluster {
	c := &fakeCluster{t: t}
	for id := range uint64(3) {
		c.members = append(c.members, &fakeMember{fakeCluster: c, id: id + 1, dir: t.TempDir() + "/incidents"})
	}
	t.Cleanup(c.stopAll)
	return c
}

func (c *fakeCluster) startAll() {
	for _, m := range c.members {
		m.start()
	}
}

func (c *fakeCluster) stopAll() {
	for _, m := range c.members {
		m.stop()
	}
}

// during sets a flag for some time.
func during(flag *atomic.Bool, d time.Duration) {
	flag.Store(true)
	wait.Advance(d)
	flag.Store(false)
}

func (m *fakeMember) name() string { return fmt.Sprint("m", m.id) }

func (m *fakeMember) start() {
	call := func(path string) func(context.Context, uint64, []byte) ([]byte, error) {
		return func(ctx context.Context, id uint64, request []byte) ([]byte, error) {
			return m.call(ctx, id, path, request)
		}
	}
	h := New(m.dir, statuspage.Peers{Self: m.id, Members: m.known, Call: call("history")}, zap.NewNop())
	h.now = func() time.Time { return time.Now().Add(time.Duration(m.offset.Load())) }
	write := h.store
	h.store = func(b []byte) error {
		switch {
		case m.crashing.Load():
			return nil
		case m.store != nil:
			return m.store(write, b)
		}
		return write(b)
	}
	events, clients, run := new(event.Log), loads.NewTracker(), &fakeRun{history: h, metrics: metrics.New(false)}
	events.Add(event.New(event.Start, "{member} started Sluice."))
	tracer := tracer.NewTracer(tracer.Config{})
	run.page = statuspage.New(statuspage.Config{
		Metrics: run.metrics, Self: m.id, Members: m.known, Standing: func() (uint64, uint64) { return 1, 2 },
		State: func() *report.Figures { return new(report.Figures) }, Ask: call("figures"),
		Tracer: tracer, Clients: clients, Events: events,
	})
	m.history, m.events = h, events
	m.run.Store(run)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { run.page.Run(ctx) })
	running.Go(func() { clients.Run(ctx, func(int64) bool { return true }) })
	running.Go(func() { m.serve(ctx, tracer, clients) })
	running.Go(func() { h.Record(ctx, m.recorded(countedPage{run.page, &m.looks}, events)) })
	m.stop = func() {
		cancel()
		running.Wait()
		m.run.Store(nil)
	}
}

func (m *fakeMember) recorded(page Page, events *event.Log) Member {
	stop := func() event.Event { return event.New(event.Stop, "{member} is stopping.") }
	return Member{Page: page, Events: events, Standing: m.standing, Stop: stop}
}

// crash stops the member without a word to its peers or its disk.
func (m *fakeMember) crash() {
	m.crashing.Store(true)
	m.stop()
	m.crashing.Store(false)
}

// freeze stops the member's process for some time. Afterwards, its connections need two seconds.
func (m *fakeMember) freeze(d time.Duration) {
	thawed := make(chan struct{})
	m.frozen.Store(&thawed)
	m.cut.Store(true)
	wait.Advance(d)
	m.run.Load().metrics.Trace.Paused.Add(d)
	m.frozen.Store(nil)
	close(thawed)
	during(&m.cut, 2*time.Second)
}

func (m *fakeMember) awaitThaw() {
	if thawed := m.frozen.Load(); thawed != nil {
		<-*thawed
	}
}

// serve makes the calls, in the middle of each second.
func (m *fakeMember) serve(ctx context.Context, tracer *tracer.Tracer, clients *loads.Tracker) {
	batch := loads.Source{Client: calls.Client{User: "batch", Host: "h"}, Key: []byte("/secret/key")}
	for sleep.For(ctx, time.Until(time.Now().Add(time.Second/2).Truncate(time.Second).Add(time.Second/2))) {
		m.awaitThaw()
		for range 10 {
			now := tracing.Clock()
			trip := tracing.Trip{Method: "/etcdserverpb.KV/Put", Arrived: now - 1e6, Queued: 1, Ended: now}
			if m.fails.Load() {
				trip.Code = uint32(codes.Unavailable)
			}
			tracer.Count(&trip)
			clients.Add(batch, loads.Load{Requests: 1}, 1)
			if m.rejects.Load() {
				tracer.CountUnserved(calls.LeaseNotFound)
				clients.Add(batch, loads.Load{Errors: 1}, 1)
			}
		}
	}
}

type countedPage struct {
	*statuspage.Pipeline
	looks *atomic.Int64
}

func (p countedPage) Look(ctx context.Context, q statuspage.Question) report.Report {
	p.looks.Add(1)
	return p.Pipeline.Look(ctx, q)
}

// failure says why m is not connected to another member, or is empty.
func (m *fakeMember) failure(other *fakeMember) string {
	switch {
	case other == m:
	case m.cut.Load() || other.cut.Load() || m.crashing.Load():
		return "timed out"
	case other.run.Load() == nil:
		return "connection refused"
	}
	return ""
}

func (m *fakeMember) known() (list []statuspage.Known) {
	if m.joining.Load() {
		return nil
	}
	for _, other := range m.members {
		list = append(list, statuspage.Known{ID: other.id, Name: other.name(), Failure: m.failure(other)})
	}
	return list
}

func (m *fakeMember) call(ctx context.Context, id uint64, path string, request []byte) ([]byte, error) {
	peer := m.members[id-1]
	run := peer.run.Load()
	if failure := m.failure(peer); failure != "" || run == nil {
		return nil, errors.New(failure)
	}
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodPost, "/", bytes.NewReader(request))
	if path == "history" {
		run.history.ServePeer(w, r)
	} else {
		run.page.ServePeer(w, r)
	}
	return w.Body.Bytes(), nil
}

func (m *fakeMember) standing() Standing {
	m.awaitThaw()
	s := Standing{Self: m.id, Leader: 1, Term: 2}
	for _, other := range m.members {
		s.Members = append(s.Members, members.Member{ID: other.id, Name: other.name()})
		if m.failure(other) != "" {
			s.LostPeers++
		}
	}
	return s
}

func (m *fakeMember) since(d time.Duration) *Timeline {
	return m.history.Since(m.t.Context(), m.history.now().Add(-d))
}
