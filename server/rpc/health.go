package rpc

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
)

// serving decides what the gRPC health service says of this member: it serves, unless something keeps it from
// serving.
type serving struct {
	health *health.Server // fixed

	mu       sync.Mutex // guards below: handlers and watch
	defrags  int        // that run, with the gate StopGRPCServiceOnDefrag
	away     bool       // with --health-needs-leader: clients are better off elsewhere
	starting bool       // the member is not ready yet
	fenced   bool
}

// newServing says SERVING.
func newServing() *serving { return &serving{health: health.NewServer()} }

// defragmenting is called with 1 before a defragmentation and with -1 after it.
func (s *serving) defragmenting(by int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.defrags += by
	s.tell()
}

func (s *serving) setAway(away bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.away = away
	s.tell()
}

func (s *serving) setStarting(starting bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.starting = starting
	s.tell()
}

func (s *serving) setFenced(fenced bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fenced = fenced
	s.tell()
}

// tell is called with mu held, so that the last word is that of the last change.
func (s *serving) tell() {
	status := healthpb.HealthCheckResponse_SERVING
	if s.defrags > 0 || s.away || s.starting || s.fenced {
		status = healthpb.HealthCheckResponse_NOT_SERVING
	}
	s.health.SetServingStatus("", status)
}

// watch keeps clients away while the disk of m does not answer, and when m has had no leader for grace, until ctx
// ends. A leader that is followed at once by another is no reason: all members are without one then, and clients
// had nowhere to go.
func (s *serving) watch(ctx context.Context, m Member, grace time.Duration) {
	patience := time.NewTimer(grace)
	defer patience.Stop()
	led, lost := true, false // lost: without a leader for grace
	for {
		leader, disk := m.LeaderChanged(), m.StallChanged() // before the looks, so that nothing is missed
		switch now := m.Leader() != 0; {
		case now:
			patience.Stop()
			lost = false
			led = true
		case led:
			patience.Reset(grace)
			led = false
		}
		s.setAway(lost || m.Stalled() != nil)
		select {
		case <-leader:
		case <-disk:
		case <-patience.C:
			lost = true
		case <-ctx.Done():
			return
		}
	}
}
