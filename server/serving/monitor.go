package serving

import (
	"context"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"sluice/internal/periodic"
)

const (
	// leaderMissesMax is the number of election timeouts without a leader at which streams end, as in etcd.
	leaderMissesMax = 3
	// pollInterval applies while a change is due that the member does not signal.
	pollInterval = 100 * time.Millisecond
)

// Call is a stream or a waiting call, which a cause can end.
type Call struct {
	state  *State
	class  Class
	ctx    context.Context
	cancel context.CancelCauseFunc
}

// Follow returns a context for an admitted call, which a cause ends with its error. The caller must call End.
func (s *State) Follow(ctx context.Context, class Class) (context.Context, *Call) {
	call := &Call{state: s, class: class}
	call.ctx, call.cancel = context.WithCancelCause(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls[call] = struct{}{}
	for c := range causeCount { // the monitor may have run since the admission
		if s.ending(c)&class != 0 {
			call.cancel(table[c].named)
		}
	}
	return call.ctx, call
}

// End takes the handler's error, and returns the client's.
func (call *Call) End(err error) error {
	s, cause := call.state, context.Cause(call.ctx)
	s.mu.Lock()
	delete(s.calls, call)
	s.mu.Unlock()
	call.cancel(nil)
	if cause == table[Fenced].named || s.Withheld(call.class) != nil {
		return s.Interrupt(call.class)
	}
	for c := range causeCount {
		if err != nil && cause != nil && cause == table[c].named {
			return cause
		}
	}
	return err
}

// ending returns the classes of calls that c ends now. mu is held.
func (s *State) ending(c Cause) Class {
	if table[c].ends == 0 || !s.Has(c) || c == NoLeader && s.leaderMissed < leaderMissesMax {
		return 0
	}
	return table[c].ends
}

// Defragment makes Defragmenting present until done is called.
func (s *State) Defragment() (done func()) {
	add := func(n int64) {
		s.defrags.Add(n)
		s.updateHealth()
	}
	add(1)
	return func() { add(-1) }
}

// Start sets the health service's status, and follows the member's changes until ctx ends.
func (s *State) Start(ctx context.Context) {
	s.updateHealth()
	go func() {
		ticker := periodic.NewTicker(s.cfg.ElectionTimeout)
		defer ticker.Stop()
		for ctx.Err() == nil {
			s.enforce(ctx, ticker.C)
		}
	}()
}

// enforce applies the present causes, and returns when they may have changed.
func (s *State) enforce(ctx context.Context, tick <-chan time.Time) {
	// The channels are taken first, so that no change is missed.
	leader, disk := s.cfg.Member.LeaderChanged(), s.cfg.Member.StallChanged()
	var fence, ready, space <-chan struct{}
	if m, ok := s.member.(fenceNotifier); ok {
		fence = m.FenceChanged()
	}
	if s.Has(NotReady) {
		ready = s.cfg.Ready
	}
	keepingUp := s.keepingUp()
	behind := keepingUp.Err() != nil
	if !behind {
		space = keepingUp.Done()
	}
	var poll <-chan time.Time
	if behind || s.Has(CutOff) || s.cfg.HealthNeedsLeader && s.Has(NoLeader) {
		poll = time.After(pollInterval)
	}
	s.updateHealth()
	s.endCalls()
	select {
	case <-tick:
		s.countLeaderMiss()
	case <-leader:
	case <-disk:
	case <-fence:
	case <-ready:
	case <-space:
	case <-poll:
	case <-ctx.Done():
	}
}

func (s *State) countLeaderMiss() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leaderMissed++
	if !s.Has(NoLeader) {
		s.leaderMissed = 0
	}
}

func (s *State) endCalls() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range causeCount {
		classes := s.ending(c)
		if classes == 0 {
			continue
		}
		for call := range s.calls {
			if call.class&classes != 0 {
				call.cancel(table[c].named)
			}
		}
	}
}

// updateHealth ignores an ordinary election: no member has a leader then, so clients would have nowhere to go.
func (s *State) updateHealth() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.Has(NoLeader) {
		s.leaderLostAt = time.Time{}
	} else if s.leaderLostAt.IsZero() {
		s.leaderLostAt = time.Now()
	}
	leaderless := !s.leaderLostAt.IsZero() && time.Since(s.leaderLostAt) >= s.cfg.ElectionTimeout
	probe, result := grpcHealth, healthpb.HealthCheckResponse_SERVING
	if s.cfg.HealthNeedsLeader {
		probe |= grpcStrict
	}
	for c := range causeCount {
		if table[c].fails&probe != 0 && s.Has(c) && (c != NoLeader || leaderless) {
			result = healthpb.HealthCheckResponse_NOT_SERVING
		}
	}
	s.Health.SetServingStatus("", result)
}
