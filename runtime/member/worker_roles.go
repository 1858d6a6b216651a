package member

import (
	"sluice/internal/condition"
	"sluice/runtime/start/join"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/roles"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
)

func (m *Member) buildRoles() {
	c := &m.cfg
	m.board.Update(func(s *announce.Status) { s.LearnersMax, s.ChecksChanges = c.LearnersMax, true })
	cfg := roles.Config{
		Policy: roles.Policy{
			LearnerFirst: c.LearnerFirst, LagMax: c.LearnerPromoteLag, ReplaceDeadAfter: c.ReplaceDeadAfter,
		},
		Raft: m.replicate, Board: m.board, NextID: m.propose.NextID, Connected: m.connected,
		Membership: func() (*members.Table, uint64) {
			applied := m.applied.get() // first, so that the table is at least as new
			return m.apply.Tables().Members, applied
		},
		Changes: c.Metrics.Own.MembershipChanges, Mismatch: c.Metrics.Own.MaxLearnersMismatch, Audit: c.Audit,
	}
	if c.Auto != nil {
		m.buildHost()
		cfg.Auto, cfg.Applicants, cfg.Arrived, cfg.PeersVerified = true, m.host, m.host.Arrived, m.net.PeersVerified()
		cfg.AuthEnabled = func() bool { return m.apply.Tables().Auth.Enabled() }
	}
	if c.Auto != nil && c.Role() != announce.Replica {
		m.promotion = &join.Promotion{
			Leader: m.Leader, Connected: m.connected, Status: m.board.Fetch,
			Standby: c.Role() == announce.Standby,
			Due: func() bool {
				table := m.apply.Tables().Members
				self, listed := table.Get(m.env.ID)
				vacant := len(table.Voters())%2 == 0
				return self.IsLearner && (c.Role() == announce.Voter || vacant) || !listed // a removal is no promotion
			},
		}
	}
	m.roles = roles.New(m.env, cfg)
}

// buildHost makes the member respond to members without data.
func (m *Member) buildHost() {
	c, store := &m.cfg, m.apply
	m.board.Update(func(s *announce.Status) {
		s.Auto, s.ClientCertificates, s.PromotesStandbys = true, c.Auto.ClientCertificates, c.ReplaceDeadAfter > 0
	})
	m.host = &join.Host{
		Transport: c.Auto.Transport, ClusterID: m.boot.ClusterID, Token: c.InitialClusterToken, SnapDir: c.snapDir(),
		Members: func() *members.Table { return store.Tables().Members },
		Bytes: func() int64 {
			total, _ := store.Size()
			return total
		},
		Revision: store.Revision, LeaderTerm: m.replicate.LeaderTerm, Arrived: worker.NewSignal(),
	}
	c.Auto.Transport.Serve(m.host.Serve)
	m.env.Conditions.Probe("unlisted", func() []condition.Condition {
		silence := m.board.Local().Silence
		return join.Unlisted(c.InitialCluster, m.host.Members().Voters(), func(id uint64) bool { return silence[id] > 0 })
	})
}

// peerChecksChanges reports whether the member id has announced that it checks forwarded membership changes.
func (m *Member) peerChecksChanges(id uint64) bool {
	status, _ := m.board.Peer(id)
	return status.ChecksChanges
}

// checkLearnerLimit returns members.ErrTooManyLearners if some member would refuse to add added to table.
func (m *Member) checkLearnerLimit(table *members.Table, added members.Member) error {
	return m.roles.CheckLimit(table, added)
}
