package recovery

import (
	"sluice/runtime/internal/announce"
	"sluice/runtime/internal/recovery/health"
	"sluice/runtime/internal/recovery/roles"
)

// Health describes the cluster as this member sees it. It does not wait for peers.
func (w *Workers) Health() health.Cluster {
	return health.Describe(roles.Peers(w.stages.Store.Tables().Members.List(), w.Board.Peer, w.connected))
}

// PublishHealth announces the member's schedules and registers the metrics, in place of an earlier member's.
func (w *Workers) PublishHealth() {
	w.Board.Update(func(s *announce.Status) {
		s.ScrubInterval = w.cfg.ScrubInterval
		if w.cfg.BackupDir != "" {
			s.BackupInterval = w.cfg.BackupInterval
		}
	})
	collector := &health.Collector{ID: w.env.ID, Cluster: w.Health, Local: w.Board.Local}
	w.cfg.Metrics.Registry().Unregister(collector)
	w.cfg.Metrics.Registry().MustRegister(collector)
}
