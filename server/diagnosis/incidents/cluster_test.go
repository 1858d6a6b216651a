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

	"sluice/internal/calls"
	"sluice/internal/condition"
	"sluice/internal/event"
	"sluice/server/diagnosis/advice"
	"sluice/server/diagnosis/findings"
	"sluice/server/diagnosis/statuspage"
	"sluice/server/internal/loads"
	"sluice/stages/apply/members"
	"sluice/tests/testkit/wait"
)

// fakeCluster is three members in virtual time, each of which serves 100 writes a second.
type fakeCluster struct {
	t       *testing.T
	members []*fakeMember

	mu      sync.Mutex // guards below, and the members' fields
	leader  uint64
	term    uint64
	losses  float64
	symptom statuspage.Symptoms
	looks   int
	joining atomic.Bool // no member knows any member; not guarded
}

type fakeMember struct {
	*fakeCluster
	id      uint64
	dir     string
	history *History // nil while it is down
	events  *event.Log
	started time.Time
	slow    float64 // calls
	stop    func()
	offset  atomic.Int64                                   // of its clock
	store   func(write func([]byte) error, b []byte) error // nil for a working disk
}

func newFakeCluster(t *testing.T) *fakeCluster {
	c := &fakeCluster{t: t, leader: 1, term: 2}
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

func (c *fakeCluster) change(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// slowDown makes the calls to the last member slow for some time.
func (c *fakeCluster) slowDown(d time.Duration) {
	for range d / time.Second {
		c.change(func() { c.symptom, c.members[2].slow = statuspage.SlowCalls, c.members[2].slow+10 })
		wait.Advance(time.Second)
	}
	c.change(func() { c.symptom = 0 })
}

func (m *fakeMember) name() string { return fmt.Sprint("m", m.id) }

func (m *fakeMember) start() {
	h := New(m.dir, statuspage.Peers{Self: m.id, Members: m.known, Call: m.call}, zap.NewNop())
	h.now = func() time.Time { return time.Now().Add(time.Duration(m.offset.Load())) }
	if write := h.store; m.store != nil {
		h.store = func(b []byte) error { return m.store(write, b) }
	}
	events := new(event.Log)
	events.Add(event.New(event.Start, "{member} started."))
	m.change(func() { m.history, m.events, m.started, m.slow = h, events, time.Now(), 0 })
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { h.Record(ctx, Member{Page: m, Events: events, Standing: m.standing}) })
	m.stop = func() {
		cancel()
		running.Wait()
		m.change(func() { m.history = nil })
	}
}

func (c *fakeCluster) known() (list []statuspage.Known) {
	if c.joining.Load() {
		return nil
	}
	for _, m := range c.members {
		list = append(list, statuspage.Known{ID: m.id, Name: m.name()})
	}
	return list
}

func (c *fakeCluster) call(ctx context.Context, id uint64, request []byte) ([]byte, error) {
	var h *History
	c.change(func() { h = c.members[id-1].history })
	if h == nil {
		return nil, errors.New("connection refused")
	}
	w := httptest.NewRecorder()
	h.ServePeer(w, httptest.NewRequestWithContext(ctx, http.MethodPost, "/", bytes.NewReader(request)))
	return w.Body.Bytes(), nil
}

func (m *fakeMember) standing() Standing {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := Standing{Self: m.id, Leader: m.leader, Term: m.term, LeaderLosses: m.losses}
	for _, other := range m.members {
		s.Members = append(s.Members, members.Member{ID: other.id, Name: other.name()})
		if other.history == nil {
			s.LostPeers++
		}
	}
	return s
}

func (m *fakeMember) Symptoms() (s statuspage.Symptoms) {
	m.change(func() { s = m.symptom })
	return s
}

func (m *fakeMember) AdviceWithKeys(r statuspage.Report) advice.Advice {
	a := *r.Cluster.Advice
	if a.Client != "" {
		a.Prefix = `"/secret/"`
	}
	return a
}

// Look blames a client while calls are slow. Afterwards, it knows nothing of that.
func (m *fakeMember) Look(_ context.Context, window time.Duration) statuspage.Report {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.looks++
	c := &statuspage.Cluster{At: time.Now(), Advice: &advice.Advice{Bottleneck: advice.Clients, Summary: "Nothing is slow."}}
	if m.symptom != 0 {
		c.Advice = &advice.Advice{Bottleneck: advice.CPU, Summary: "Lists are the limit.", Client: "the user batch"}
	}
	r := statuspage.Report{Cluster: c, Tuning: map[string]*statuspage.Tuning{}}
	for _, other := range m.members[:len(m.known())] {
		member := statuspage.Member{ID: fmt.Sprint(other.id), Name: other.name()}
		if other.history == nil {
			down := condition.About(member.ID, member.Name, condition.Unreachable.Bad("{member} is not connected."))
			c.Findings = append(c.Findings, findings.From(down)...)
			c.Advice = new(c.Advice.WithCapacity(c.Findings))
		} else {
			member.Figures, r.Tuning[member.ID] = other.figures(window)
		}
		c.Members = append(c.Members, member)
	}
	return r
}

func (m *fakeMember) figures(window time.Duration) (*statuspage.Figures, *statuspage.Tuning) {
	up := time.Since(m.started).Seconds()
	totals := advice.Meters{Seconds: up, Writes: advice.Timing{Count: 100 * up, Seconds: up / 10}}
	totals.Calls = calls.Record{Seconds: up, Count: 100 * up}
	if m.slow > 0 {
		totals.Calls.Groups = []calls.Group{{Label: calls.Label{Outcome: calls.Slow}, Count: m.slow, Seconds: m.slow / 5}}
	}
	rates := loads.Report{Prefixes: loads.Table{Rows: []loads.Row{{Name: "/secret/", Load: loads.Load{Requests: 100}}}}}
	return &statuspage.Figures{Latencies: []uint64{10: uint64(100 * up)}}, &statuspage.Tuning{
		Instance: m.started.String(), Totals: totals,
		Interval: &statuspage.Interval{Rates: rates, Events: m.events.Recent(window + 10*time.Second)},
	}
}

func (m *fakeMember) since(d time.Duration) *Timeline {
	return m.history.Since(m.t.Context(), m.history.now().Add(-d))
}
