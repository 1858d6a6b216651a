package runtime

import (
	"sluice/runtime/internal/announce"
	"sluice/runtime/internal/health"
	"sluice/runtime/internal/roles"
)

// Health is the number of failures that a cluster tolerates, and each member's role, state, scrubs and backups.
type Health = health.Cluster

// Health describes the cluster as this member sees it. It does not wait for peers.
func (m *Member) Health() Health {
	return health.Describe(roles.Peers(m.Tables().Members.List(), m.board.Peer, m.net.connected))
}

// publishHealth announces the member's schedules and registers the metrics, in place of an earlier member's.
func (m *Member) publishHealth() {
	m.board.Update(func(s *announce.Status) {
		s.ScrubInterval = m.cfg.ScrubInterval
		if m.cfg.BackupDir != "" {
			s.BackupInterval = m.cfg.BackupInterval
		}
	})
	collector := &health.Collector{ID: m.env.ID, Cluster: m.Health, Local: m.board.Local}
	m.cfg.Metrics.Registry().Unregister(collector)
	m.cfg.Metrics.Registry().MustRegister(collector)
}
