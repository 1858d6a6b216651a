package recovery

import (
	"sluice/runtime/internal/announce"
	"sluice/runtime/internal/recovery/roles"
	"sluice/stages/apply/members"
)

func (w *Workers) buildRoles() {
	c := &w.cfg
	w.Board.Update(func(s *announce.Status) { s.LearnersMax, s.ChecksChanges = c.LearnersMax, true })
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

// PeerChecksChanges reports whether the member id has announced that it checks forwarded membership changes.
func (w *Workers) PeerChecksChanges(id uint64) bool {
	status, _ := w.Board.Peer(id)
	return status.ChecksChanges
}

// CheckLearnerLimit returns members.ErrTooManyLearners if some member would refuse to add added to table.
func (w *Workers) CheckLearnerLimit(table *members.Table, added members.Member) error {
	return w.Roles.CheckLimit(table, added)
}
