package health

import (
	"slices"
	"time"

	"sluice/internal/condition"
	"sluice/internal/condition/jobs"
	"sluice/runtime/workers/announce"
)

// Local is what a member knows about itself.
type Local struct {
	Status        announce.Status
	Started       time.Time
	DatabaseBytes int64
	HasLeader     bool
	AllScrub      bool // etcd takes no part in a scrub
}

// Conditions returns the conditions that follow from the member's status.
func (l Local) Conditions(now time.Time) []condition.Condition {
	job := func(interval time.Duration, last time.Time) jobs.Job {
		j := jobs.Job{Interval: interval, Up: now.Sub(l.Started)}
		if !last.IsZero() {
			j.Age = max(now.Sub(last), time.Millisecond)
		}
		return j
	}
	s := l.Status
	list := slices.Concat(
		jobs.Mismatch(s.Mismatch), jobs.Compaction(s.CompactedEarly), jobs.Defrag(s.DefragPostponed),
		jobs.Backup(job(s.BackupInterval, s.LastBackup), s.BackupError))
	if l.AllScrub {
		list = append(list, jobs.Scrub(job(s.ScrubInterval, s.LastCleanPass), l.DatabaseBytes)...)
	}
	if a := s.Archive; a != nil {
		list = append(list, jobs.Archive(a.Problem, a.GapBefore, l.HasLeader)...)
	}
	return list
}
