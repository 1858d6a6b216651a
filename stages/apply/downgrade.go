package apply

import (
	"context"

	"go.uber.org/zap"
)

// A downgrade of the storage version has three steps, each of which waits until the one before is durable: a disk
// snapshot that covers the entry with the lower cluster version, the new storage version, and its announcement.

func (c *core) storageTooNew() bool {
	return c.storage.above(c.members.Table().ClusterVersion(), c.term)
}

// CheckpointSaved confirms that the disk snapshot at index is durable. It never blocks.
func (s *Stage) CheckpointSaved(index uint64) {
	s.noteSaved(index)
	if s.downgrading.Load() {
		s.cfg.Backend.Demand() // wakes Run
	}
}

func (s *Stage) noteSaved(index uint64) {
	for old := s.saved.Load(); old < index && !s.saved.CompareAndSwap(old, index); {
		old = s.saved.Load()
	}
}

// resumeDowngrade continues a downgrade that the state shows as unfinished, after a start or an Install. At both, the
// snapshot at s.checkpoints is durable.
func (s *Stage) resumeDowngrade(ctx context.Context) error {
	s.noteSaved(s.checkpoints)
	s.downgrading.Store(s.core.storageTooNew())
	if s.downgrading.Load() && s.core.index > s.checkpoints {
		s.forced = true
		return s.checkpointIfDue(ctx)
	}
	return s.lowerIfDue(ctx)
}

// lowerIfDue lowers the storage version once its disk snapshot is saved.
func (s *Stage) lowerIfDue(ctx context.Context) error {
	if !s.downgrading.Load() || s.forced || s.saved.Load() < s.checkpoints {
		return nil
	}
	s.downgrading.Store(false)
	c := s.core
	step, err := c.storage.lower(c.members.Table().ClusterVersion(), c.term, s.checkpoints)
	if err != nil {
		s.log.Warn("failed to update storage version", zap.Error(err)) // the next snapshot tries again
	}
	if step == "" {
		return nil
	}
	return s.flushLater(ctx, flush{lowered: true})
}

// announceDowngrade reports a lower storage version that has become durable, unless it was raised again meanwhile.
func (s *Stage) announceDowngrade() {
	storage := s.core.storage
	if storage.durable == "" {
		return
	}
	storage.durable = ""
	s.publish()
	version, _ := storage.current(s.core.term)
	s.logMigration([]string{version.String()})
	s.log.Info("The server is ready to downgrade",
		zap.Stringer("target-version", version), zap.Stringer("server-version", s.core.server))
}
