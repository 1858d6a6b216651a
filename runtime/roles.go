package runtime

import (
	"context"

	"sluice/runtime/internal/announce"
	"sluice/runtime/internal/roles"
	"sluice/stages/apply/members"
)

func (m *Member) buildRoles() {
	m.board.Update(func(s *announce.Status) { s.LearnersMax = m.cfg.LearnersMax })
	m.roles = roles.New(m.env, roles.Config{
		Policy: roles.Policy{
			LearnerFirst: m.cfg.LearnerFirst, LagMax: m.cfg.LearnerPromoteLag, ReplaceDeadAfter: m.cfg.ReplaceDeadAfter,
		},
		Raft: m.replicate, Board: m.board, NextID: func() uint64 { return m.propose.NextID() },
		Membership: func() (*members.Table, uint64) {
			applied := m.applied.get() // first, so that the table is at least as new
			return m.apply.Tables().Members, applied
		},
		Connected: m.net.connected,
		Changes:   m.cfg.Metrics.Own.MembershipChanges, Mismatch: m.cfg.Metrics.Own.MaxLearnersMismatch,
	})
}

// CheckAdd returns members.ErrTooManyLearners if the addition of added must not be proposed, because it exceeds the
// learner limit of some member.
func (m *Member) CheckAdd(ctx context.Context, added members.Member) error {
	return m.roles.CheckAdd(ctx, added, func(ctx context.Context) error { return m.propose.Barrier(ctx, nil) })
}

// PeerFenced reports whether the member id has announced that it is fenced.
func (m *Member) PeerFenced(id uint64) bool {
	status, _ := m.board.Peer(id)
	return status.Fenced
}
