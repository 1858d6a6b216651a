package monitor

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"sluice/internal/condition"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
	"sluice/stages/replicate"
)

const (
	// cutOffElections exceeds the time for which a follower remembers a dead leader.
	cutOffElections = 3
	// cutOffMin lets a brief fault pass. A short election timeout does not make dialling again any faster.
	cutOffMin = 3 * time.Second
)

var (
	errCutOff      = errors.New("the member cannot dial its leader, so it cannot renew leases")
	errUncommitted = errors.New("no write has committed on this member within the request timeout")
)

// RaftLog is what a Service monitor reads of the replicate stage.
type RaftLog interface {
	Standing() replicate.Standing
	Committed() uint64
	Log() (first, last uint64)
}

// Links is what it reads of the network.
type Links interface {
	Members() *members.Table
	ActiveSince(id uint64) time.Time
	// Heard reports whether a Raft message has arrived since the last call.
	Heard() bool
}

// Service finds the faults that a linearizable read does not reveal. That read needs only heartbeats, which take no
// disk and travel over connections in either direction.
//
// It counts time in checks, so a pause of the process is no fault. It is safe for concurrent use.
type Service struct {
	env   worker.Env
	raft  RaftLog
	links Links

	committed uint64 // at the last check; owned by Run

	// In nanoseconds. Run writes them. Health probes read them, and renew the grace.
	grace atomic.Int64 // left for dialling the leader; none at the start
	stuck atomic.Int64 // for which nothing has committed, with entries waiting or the leader silent
}

// NewService returns a Service monitor for the member env.
func NewService(env worker.Env, raft RaftLog, links Links) *Service {
	return &Service{env: env, raft: raft, links: links}
}

// Run checks once per heartbeat.
func (s *Service) Run(ctx context.Context) error {
	s.env.Conditions.Probe("commits", func() []condition.Condition {
		return condition.If(s.Uncommitted() != nil && s.raft.Standing().Leading, // a follower may merely be behind
			condition.Stalled.Bad("Writes do not commit, because too few voters store them."))
	})
	return worker.Every(ctx, s.env, s.env.Heartbeat, func(context.Context) error {
		s.check()
		return nil
	})
}

func (s *Service) check() {
	led := s.raft.Standing().Leader != 0
	s.renewGrace()
	if s.Undialled() {
		s.grace.Add(-int64(s.env.Heartbeat))
	}
	_, last := s.raft.Log()
	// A learner has no election timeout, so it remembers a dead leader until there is another.
	silent := !s.links.Heard() && s.Undialled()
	if committed := s.raft.Committed(); !led || committed != s.committed || last <= committed && !silent {
		s.committed = committed
		s.stuck.Store(0)
	} else {
		s.stuck.Add(int64(s.env.Heartbeat))
	}
}

// renewGrace restores the whole grace while this member has a connection to its leader.
func (s *Service) renewGrace() {
	if leader := s.raft.Standing().Leader; leader != 0 && !s.links.ActiveSince(leader).IsZero() {
		s.grace.Store(int64(max(cutOffElections*s.env.Election, cutOffMin)))
	}
}

// Undialled reports whether this member knows a leader to which it has no connection of its own.
func (s *Service) Undialled() bool {
	leader := s.raft.Standing().Leader
	return leader != 0 && s.links.ActiveSince(leader).IsZero()
}

// CutOff returns an error while this voter cannot dial its leader. The leader itself is never cut off.
func (s *Service) CutOff() error {
	s.renewGrace() // a member that has passed a probe has its grace, even before the next check
	if s.grace.Load() > 0 || !s.Undialled() {
		return nil
	}
	if self, _ := s.links.Members().Get(s.env.ID); self.IsLearner { // it renews no leases
		return nil
	}
	return errCutOff
}

// Uncommitted returns an error once nothing has committed for the request timeout, while entries were waiting or the
// leader was silent.
func (s *Service) Uncommitted() error {
	if s.stuck.Load() > int64(s.env.RequestTimeout) {
		return errUncommitted
	}
	return nil
}
