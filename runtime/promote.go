package runtime

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/raft/v3"
	"go.uber.org/zap"

	"sluice/stages/apply/members"
	"sluice/stages/propose"
)

// LearnerReady says whether the member id has at least nine tenths of this leader's log: nil,
// members.ErrIDNotFound or members.ErrLearnerNotReady. propose.ErrNoLeader: this member does not lead, or stops.
//
// Rule: contract/disk-and-peer.md section 8.3.
func (m *Member) LearnerReady(ctx context.Context, id uint64) error {
	observed, err := m.replicate.Observe(ctx)
	if err != nil {
		return propose.ErrNoLeader
	}
	select { // the status of the last tick may be older than the learner's word that it is ready
	case <-observed:
	case <-ctx.Done():
		return ctx.Err()
	case <-m.stopping:
		return propose.ErrNoLeader
	}
	status := m.replicate.Status()
	progress, leading := status.Progress[m.boot.local]
	own := max(progress.Match, m.replicate.Committed()) // others may have persisted more than this member
	if m.leaderTerm() == 0 || !leading {
		return propose.ErrNoLeader
	}
	_, known := m.apply.Tables().Members.Get(id)
	if !known {
		return members.ErrIDNotFound
	}
	// A member that raft has not learnt of yet is not in its status, and has no log.
	if id != m.boot.local && status.Progress[id].Match < own/10*9+own%10*9/10 {
		return members.ErrLearnerNotReady
	}
	return nil
}

// AskPromote has the leader promote the learner id, with the rights of token, and returns the members after
// it. propose.ErrNoLeader: no other member leads, or it has not answered; it may have promoted the learner then.
func (m *Member) AskPromote(ctx context.Context, id uint64, token string) ([]members.Member, error) {
	changed := m.replicate.Changed()
	leader, ok := m.apply.Tables().Members.Get(m.Leader())
	if !ok || leader.ID == m.boot.local {
		return nil, propose.ErrNoLeader
	}
	var list []NeighbourMember
	err := whileLeading(ctx, changed, func(ctx context.Context) (err error) {
		list, err = m.cfg.Neighbours.Promote(ctx, leader.PeerURLs, id, token)
		return err
	})
	if err != nil {
		for _, known := range []error{members.ErrIDNotFound, members.ErrNotLearner, members.ErrLearnerNotReady} {
			if errors.Is(err, known) {
				return nil, known
			}
		}
		return nil, fmt.Errorf("%w: ask %s: %w", propose.ErrNoLeader, hex(leader.ID), err)
	}
	out := make([]members.Member, 0, len(list))
	for _, x := range list {
		out = append(out, members.Member(x))
	}
	return out, nil
}

// answersWait is how long somebody at the URLs of a member to be may take to answer.
const answersWait = time.Second

// Answers says who answers at the peer URLs of a member to be: the id of its cluster, false for nobody.
func (m *Member) Answers(ctx context.Context, urls []string) (cluster uint64, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, answersWait)
	defer cancel()
	cluster, _, err := m.cfg.Neighbours.Cluster(ctx, urls)
	return cluster, err == nil
}

// watchLearners promotes learners that have caught up, if the settings ask for it, while this member leads.
func (m *Member) watchLearners(ctx context.Context) error {
	if m.cfg.LearnerPromoteLag == 0 {
		return nil
	}
	again := time.NewTicker(m.cfg.Election)
	defer again.Stop()
	for {
		select {
		case <-again.C:
			m.promoteLearners(ctx)
		case <-ctx.Done():
			return ctx.Err()
		case <-m.stopping:
			return nil
		}
	}
}

// promoteLearners promotes what caughtUp names.
func (m *Member) promoteLearners(ctx context.Context) {
	if m.leaderTerm() == 0 {
		return
	}
	list := m.apply.Tables().Members.List()
	for _, id := range caughtUp(list, m.replicate.Status(), m.replicate.Committed(), m.cfg.LearnerPromoteLag) {
		r, err := m.propose.ProposeConfChange(ctx, members.Promote(id), nil)
		if err == nil {
			err = r.Err
		}
		if err != nil {
			m.log.Warn("failed to promote learner", zap.String("member-id", hex(id)), zap.Error(err))
			continue
		}
		m.log.Info("promoted a learner that has caught up", zap.String("member-id", hex(id)))
	}
}

// caughtUp are the learners that have published themselves, are heard of, and lack at most lag entries of those
// up to committed, or of what the leader has had at its last tick.
func caughtUp(list []members.Member, status raft.Status, committed, lag uint64) (ids []uint64) {
	own := max(status.Progress[status.ID].Match, committed)
	for _, x := range list {
		p, ok := status.Progress[x.ID]
		if x.IsLearner && x.Started() && ok && p.RecentActive && p.Match+lag >= own {
			ids = append(ids, x.ID)
		}
	}
	return ids
}
