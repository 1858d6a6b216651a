package member

import (
	"cmp"
	"context"
	"time"

	"sluice/internal/condition"
	"sluice/internal/meter"
	"sluice/internal/text"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/health"
	"sluice/runtime/workers/roles"
)

// Health describes the cluster as this member sees it. It does not wait for peers.
func (m *Member) Health() health.Cluster {
	peers := m.peers()
	c := health.Describe(peers)
	c.FailuresTolerated = health.Tolerated(peers, health.MissingLinks(peers, m.settled))
	return c
}

func (m *Member) peers() []roles.Peer {
	return roles.Peers(m.apply.Tables().Members.List(), m.status, m.connected)
}

// status is Board.Peer, with this member's own volumes as they were last measured.
func (m *Member) status(id uint64) (announce.Status, bool) {
	s, ok := m.board.Peer(id)
	if id == m.env.ID {
		s.Space = m.space.LastStatus()
	}
	return s, ok
}

// lowOnSpace reports whether a volume of the member id is known to be down to its reserve.
func (m *Member) lowOnSpace(id uint64) bool {
	s, _ := m.status(id)
	return s.Space != nil && s.Space.Low
}

// behind reports whether the member id is known to respond without storing the committed entries.
func (m *Member) behind(id uint64) bool {
	s, ok := m.status(id)
	return ok && !s.Fenced && !s.Repairing && !(roles.Peer{Connected: true, Status: &s}).Live()
}

// RefreshHealth requests the status of a peer that has just connected or was not live, because Health would be outdated.
func (m *Member) RefreshHealth(ctx context.Context, id uint64) {
	if s, ok := m.board.Peer(id); !ok || !m.settled(id) || !(roles.Peer{Connected: true, Status: &s}).Live() {
		_, _ = m.board.Fetch(ctx, id) // the old status expires by itself
	}
}

// settled reports whether the peers have had the time to notice that a connected member is there, and to announce it.
func (m *Member) settled(id uint64) bool {
	return id == m.env.ID || time.Since(m.net.ActiveSince(id)) > 3*m.env.Election
}

// publishHealth announces the member's schedules, and registers its metrics and conditions in place of an earlier
// member's.
func (m *Member) publishHealth() {
	m.board.Update(func(s *announce.Status) {
		s.ScrubInterval = m.cfg.ScrubInterval
		if m.cfg.BackupDir != "" {
			s.BackupInterval = m.cfg.BackupInterval
		}
	})
	meter.Replace(m.cfg.Metrics.Registry(), &health.Collector{ID: m.env.ID, Cluster: m.Health, Local: m.board.Local})

	m.env.Conditions.Probe("links", m.missingLinks)
	started := time.Now()
	m.env.Conditions.Probe("jobs", func() []condition.Condition {
		size, _ := m.apply.Size()
		return health.Local{
			Status: m.board.Local(), Started: started, DatabaseBytes: size,
			HasLeader: m.Leader() != 0, AllScrub: m.Health().Unknown == 0,
		}.Conditions(time.Now())
	})
}

// missingLinks reports the links that are down between other members. It reads their announcements.
func (m *Member) missingLinks() (found []condition.Condition) {
	names := map[uint64]string{}
	for _, x := range m.apply.Tables().Members.List() {
		names[x.ID] = cmp.Or(x.Name, text.Hex(x.ID))
	}
	for _, l := range health.MissingLinks(m.peers(), m.settled) {
		c := condition.Link.Warn("%s is not connected to %s, although both are running.", names[l.From], names[l.To])
		c.Member, c.Peer = text.Hex(l.From), text.Hex(l.To)
		found = append(found, c)
	}
	return found
}
