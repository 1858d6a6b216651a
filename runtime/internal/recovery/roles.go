package recovery

import (
	"context"

	"sluice/runtime/internal/announce"
	"sluice/runtime/internal/recovery/roles"
	"sluice/stages/apply/members"
)

func (w *Workers) buildRoles() {
	c := &w.cfg
	w.Board.Update(func(s *announce.Status) { s.LearnersMax = c.LearnersMax })
	w.Roles = roles.New(w.env, roles.Config{
		Policy: roles.Policy{
			LearnerFirst: c.LearnerFirst, LagMax: c.LearnerPromoteLag, ReplaceDeadAfter: c.ReplaceDeadAfter,
		},
		Raft: w.stages.Raft, Board: w.Board, NextID: w.stages.NextID, Connected: w.connected,
		Membership: func() (*members.Table, uint64) {
			applied := c.Applied() // first, so that the table is at least as new
			return w.stages.Store.Tables().Members, applied
		},
		Changes: c.Metrics.Own.MembershipChanges, Mismatch: c.Metrics.Own.MaxLearnersMismatch,
	})
}

// CheckAdd returns members.ErrTooManyLearners if added would exceed the learner limit of some member.
func (w *Workers) CheckAdd(ctx context.Context, added members.Member) error {
	return w.Roles.CheckAdd(ctx, added, w.barrier)
}
