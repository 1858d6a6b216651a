package workers

import (
	"sluice/internal/condition"
	"sluice/runtime/start/join"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/roles"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
)

func (w *Set) buildRoles() {
	c := &w.cfg
	w.Board.Update(func(s *announce.Status) { s.LearnersMax, s.ChecksChanges = c.LearnersMax, true })
	cfg := roles.Config{
		Policy: roles.Policy{
			LearnerFirst: c.LearnerFirst, LagMax: c.LearnerPromoteLag, ReplaceDeadAfter: c.ReplaceDeadAfter,
		},
		Raft: w.stages.Raft, Board: w.Board, NextID: w.stages.NextID, Connected: w.connected,
		Membership: func() (*members.Table, uint64) {
			applied := c.Applied() // first, so that the table is at least as new
			return w.stages.Store.Tables().Members, applied
		},
		Changes: c.Metrics.Own.MembershipChanges, Mismatch: c.Metrics.Own.MaxLearnersMismatch, Audit: c.Audit,
	}
	if c.Auto != nil {
		w.buildHost()
		cfg.Auto, cfg.Applicants, cfg.Arrived, cfg.PeersVerified = true, w.Host, w.Host.Arrived, c.Network.PeersVerified()
		cfg.AuthEnabled = func() bool { return w.stages.Store.Tables().Auth.Enabled() }
	}
	if c.Auto != nil && c.Role() != announce.Replica {
		w.Promotion = &join.Promotion{
			Leader: w.stages.Member.Leader, Connected: w.connected, Status: w.Board.Fetch,
			Standby: c.Role() == announce.Standby,
			Due: func() bool {
				table := w.stages.Store.Tables().Members
				self, listed := table.Get(w.env.ID)
				vacant := len(table.Voters())%2 == 0
				return self.IsLearner && (c.Role() == announce.Voter || vacant) || !listed // a removal is no promotion
			},
		}
	}
	w.Roles = roles.New(w.env, cfg)
}

// buildHost makes the member respond to members without data.
func (w *Set) buildHost() {
	c, store := &w.cfg, w.stages.Store
	w.Board.Update(func(s *announce.Status) {
		s.Auto, s.ClientCertificates, s.PromotesStandbys = true, c.Auto.ClientCertificates, c.ReplaceDeadAfter > 0
	})
	w.Host = &join.Host{
		Transport: c.Auto.Transport, ClusterID: w.clusterID, Token: c.InitialClusterToken, SnapDir: c.SnapDir,
		Members: func() *members.Table { return store.Tables().Members },
		Bytes: func() int64 {
			total, _ := store.Size()
			return total
		},
		Revision: store.Revision, LeaderTerm: w.stages.Raft.LeaderTerm, Arrived: worker.NewSignal(),
	}
	c.Auto.Transport.Serve(w.Host.Serve)
	w.env.Conditions.Probe("unlisted", func() []condition.Condition {
		silence := w.Board.Local().Silence
		return join.Unlisted(c.InitialCluster, w.Host.Members().Voters(), func(id uint64) bool { return silence[id] > 0 })
	})
}

// PeerChecksChanges reports whether the member id has announced that it checks forwarded membership changes.
func (w *Set) PeerChecksChanges(id uint64) bool {
	status, _ := w.Board.Peer(id)
	return status.ChecksChanges
}

// CheckLearnerLimit returns members.ErrTooManyLearners if some member would refuse to add added to table.
func (w *Set) CheckLearnerLimit(table *members.Table, added members.Member) error {
	return w.Roles.CheckLimit(table, added)
}
