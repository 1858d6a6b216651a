package bootstrap

import (
	"path/filepath"
	"slices"

	"go.uber.org/zap"

	"sluice/internal/datadir"
	"sluice/runtime/peercall"
	"sluice/stages/apply/members"
)

// ForceMark is the file that says that the last start had --force-new-cluster.
func (s *Storage) ForceMark() string { return filepath.Join(s.cfg.SnapDir, datadir.Forced) }

// ForceIsLeftOver reports whether the last start had --force-new-cluster too, and there is another voter or a
// learner that has run. The flag was then forgotten, and forcing would remove them and discard what they have committed
// since. t is the database's membership.
func (s *Storage) ForceIsLeftOver(t *members.Table) bool {
	_, marked, _ := datadir.Read(s.cfg.SnapDir, datadir.Forced) // it has no content
	if !marked {
		return false
	}
	applied, _ := s.Backend.ConsistentIndex()
	kept, err := s.survivor(t, applied, s.cfg.LearnersMax) // the log may have added voters that t lacks
	return err != nil || kept.lossy || slices.ContainsFunc(peercall.Others(t.List(), s.MemberID), members.Member.Started)
}

// RecordForce notes whether this start has --force-new-cluster. Call it once the flag has had its effect. A full disk
// must not keep the member from starting, so a failure is only logged.
func (s *Storage) RecordForce() {
	var err error
	if s.cfg.Forced {
		err = datadir.Write(s.cfg.SnapDir, datadir.Forced, nil)
	} else {
		err = datadir.Remove(s.cfg.SnapDir, datadir.Forced)
	}
	if err != nil {
		s.cfg.Logger.Warn("cannot record whether this start has --force-new-cluster", zap.Error(err))
	}
}
