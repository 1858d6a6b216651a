package monitor

import (
	"context"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"

	"sluice/internal/text"
	"sluice/runtime/peercall"
	"sluice/runtime/reconfig"
	"sluice/runtime/workers/system"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
	"sluice/stages/propose"
	"sluice/stages/replicate"
	"sluice/stages/replicate/peer/ask"
)

// Progress reports leadership and the followers' replication progress.
type Progress interface {
	Leader
	Standing() replicate.Standing
	Changed() <-chan struct{}
	Committed() uint64
	Status() raft.Status
	Observe(ctx context.Context) (<-chan struct{}, error)
}

// LearnersConfig connects a Learners monitor to its member.
type LearnersConfig struct {
	Raft  Progress
	Store system.Store
	Peers interface {
		Promote(ctx context.Context, urls []string, id uint64, token string) ([]ask.Member, error)
	}
	Fenced, Connected func(id uint64) bool
}

// Learners reports on learners, and forwards promotions over HTTP. It is safe for concurrent use.
type Learners struct {
	env worker.Env
	cfg LearnersConfig
}

// NewLearners returns a Learners monitor for the member env.
func NewLearners(env worker.Env, cfg LearnersConfig) *Learners {
	return &Learners{env: env, cfg: cfg}
}

// CheckReady returns nil if this member leads and the member id is ready for a promotion.
func (m *Learners) CheckReady(ctx context.Context, id uint64) error {
	observed, err := m.cfg.Raft.Observe(ctx)
	if err != nil {
		return propose.ErrNoLeader
	}
	select { // the status of the last tick may predate the learner's latest acknowledgement
	case <-observed:
	case <-ctx.Done():
		return ctx.Err()
	case <-m.env.Stopping:
		return propose.ErrNoLeader
	}
	status := m.cfg.Raft.Status()
	progress, leading := status.Progress[m.env.ID]
	own := max(progress.Match, m.cfg.Raft.Committed()) // others may have persisted more than this member
	if m.cfg.Raft.LeaderTerm() == 0 || !leading {
		return propose.ErrNoLeader
	}
	learner := status.Progress[id] // zero for a member that raft does not know yet
	sound := (learner.RecentActive || m.cfg.Connected(id)) && !m.cfg.Fenced(id)
	return reconfig.Ready(m.cfg.Store.Tables().Members, id, learner.Match, own, sound)
}

// Forward asks the leader to promote id, with the caller's auth token, and returns the resulting members.
func (m *Learners) Forward(ctx context.Context, id uint64, token string) ([]members.Member, error) {
	changed := m.cfg.Raft.Changed()
	leader, ok := m.cfg.Store.Tables().Members.Get(m.cfg.Raft.Standing().Leader)
	if !ok || leader.ID == m.env.ID {
		return nil, propose.ErrNoLeader
	}
	var list []ask.Member
	err := peercall.CallLeader(ctx, changed, func(ctx context.Context) (err error) {
		list, err = m.cfg.Peers.Promote(ctx, leader.PeerURLs, id, token)
		return err
	})
	if err != nil {
		for _, known := range []error{members.ErrIDNotFound, members.ErrNotLearner, members.ErrLearnerNotReady} {
			if errors.Is(err, known) {
				return nil, known
			}
		}
		return nil, fmt.Errorf("%w: ask %s: %w", propose.ErrNoLeader, text.Hex(leader.ID), err)
	}
	out := make([]members.Member, 0, len(list))
	for _, x := range list {
		out = append(out, members.Member(x))
	}
	return out, nil
}
