package elsewhere

import (
	"context"
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sluice/internal/testkit/wait"
	"sluice/runtime/bubble"
)

// readyMember is ready from the start.
type readyMember struct {
	leader  atomic.Uint64
	changed atomic.Pointer[chan struct{}]
}

func (m *readyMember) Leader() uint64                 { return m.leader.Load() }
func (m *readyMember) LeaderChanged() <-chan struct{} { return *m.changed.Load() }

func (m *readyMember) Ready() <-chan struct{} {
	ready := make(chan struct{})
	close(ready)
	return ready
}

func (m *readyMember) follow(leader uint64) {
	m.leader.Store(leader)
	previous := m.changed.Swap(new(make(chan struct{})))
	if previous != nil {
		close(*previous)
	}
}

// run runs p for a member that has a leader, until stop is called.
func run(t *testing.T, p *Probe) (m *readyMember, stop func()) {
	t.Helper()
	m, p.TLS = new(readyMember), func() *tls.Config { return nil }
	m.follow(1)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { p.Run(ctx, m) })
	return m, func() {
		cancel()
		running.Wait()
	}
}

func TestProbePollsOnlyWithoutALeaderAndBacksOff(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var polls atomic.Int64
		m, stop := run(t, &Probe{Interval: time.Second, URLs: func() []string {
			polls.Add(1)
			return nil
		}})
		defer stop()
		for _, step := range []struct {
			leader uint64
			lasts  time.Duration
			polls  int64
		}{
			{1, time.Hour, 0}, {0, 900 * time.Millisecond, 0}, {2, time.Hour, 0},
			{0, 18 * time.Second, 7}, {0, 160 * time.Second, 10}, {1, time.Hour, 0}, {0, 2 * time.Second, 2},
		} {
			m.follow(step.leader)
			wait.Advance(step.lasts)
			got := polls.Swap(0)
			if got != step.polls {
				t.Errorf("%+v: %d polls", step, got)
			}
		}
	})
}

func TestEvidenceLastsOnlyWhileThereIsNoLeader(t *testing.T) {
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer other.Close()
	p := &Probe{Interval: time.Millisecond, URLs: func() []string { return []string{other.URL} }}
	m, stop := run(t, p)
	defer stop()
	for range 2 {
		m.follow(0)
		wait.For(t, "evidence that others serve", p.Serving)
		m.follow(1)
		wait.For(t, "the end of the evidence", func() bool { return !p.Serving() })
	}
}
