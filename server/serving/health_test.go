package serving

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

// standingNews is a stall of the disk, and what is closed when it or the leader changes.
type standingNews struct {
	stalled error
	changed chan struct{}
}

// standingMember is a member of which only the standing is asked.
type standingMember struct {
	NotifyingMember
	leader atomic.Uint64
	news   atomic.Pointer[standingNews]
}

func (m *standingMember) Leader() uint64                 { return m.leader.Load() }
func (m *standingMember) LeaderChanged() <-chan struct{} { return m.news.Load().changed }
func (m *standingMember) StallChanged() <-chan struct{}  { return m.news.Load().changed }
func (m *standingMember) Stalled() error                 { return m.news.Load().stalled }

func (m *standingMember) stand(leader uint64, stalled error) {
	m.leader.Store(leader)
	if last := m.news.Swap(&standingNews{stalled, make(chan struct{})}); last != nil {
		close(last.changed)
	}
}

// Health follows the leader with patience, the disk at once, and neither hides a defragmentation.
func TestHealthNeedsLeader(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := &standingMember{}
		s := New(Config{Member: m, ElectionTimeout: time.Second, HealthNeedsLeader: true, Metrics: prometheus.NewRegistry()})
		m.stand(1, nil)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		s.Start(ctx)
		check := func(what string, serving bool) {
			t.Helper()
			synctest.Wait()
			r, err := s.Health.Check(ctx, &healthpb.HealthCheckRequest{})
			if err != nil || (r.Status == healthpb.HealthCheckResponse_SERVING) != serving {
				t.Errorf("%s: %v %v", what, r, err)
			}
		}
		const short = 600 * time.Millisecond
		check("with a leader", true)
		m.stand(0, nil)
		wait.Advance(short)
		check("shortly without one", true)
		m.stand(0, nil) // a new term, as elections fail: the wait is not begun anew
		wait.Advance(short)
		check("without one for long", false)
		m.stand(0, nil)
		check("in the next term", false)
		m.stand(2, nil)
		check("with the next one", true)
		for range 5 {
			m.stand(0, nil)
			wait.Advance(short)
			check("between two leaders", true)
			m.stand(2, nil)
			wait.Advance(short)
			check("with a leader", true)
		}
		m.stand(1, errors.New("stalled"))
		check("with a stalled disk", false)
		done := s.Defragment()
		m.stand(1, nil)
		check("during a defragmentation", false)
		s.Defragment()()
		check("with another one still running", false)
		m.stand(0, nil)
		wait.Advance(2 * time.Second)
		done()
		check("without a leader after it", false)
		m.stand(1, nil)
		check("when all is well again", true)
	})
}
