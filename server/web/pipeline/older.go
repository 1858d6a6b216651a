package pipeline

import (
	"cmp"
	"slices"
	"time"

	"sluice/internal/condition"
	"sluice/internal/condition/jobs"
	"sluice/server/internal/findings"
)

// inOldForm returns the conditions of a member that has sent no list, from the fields in which older members report
// them. Members still fill in these fields, for older peers and commands. A new condition needs no field.
func (m Member) inOldForm(c *Cluster) []condition.Condition {
	h := cmp.Or(m.Health, &MemberHealth{})
	list := jobs.Mismatch(h.Mismatch)
	if a := h.Archive; a != nil {
		list = append(list, jobs.Archive(a.Problem, a.GapBefore, c.Leader != "")...)
	}
	f := m.Figures
	if f == nil || m.Reach != Live {
		return list
	}
	features := cmp.Or(f.Features, &findings.Features{})
	list = slices.Concat(list,
		jobs.Compaction(h.CompactedEarly), jobs.Defrag(h.DefragPostponed),
		findings.Stalled(f.Stalled), findings.LowVolume(cmp.Or(f.Capacity, &Capacity{}).LowVolume),
		findings.Ignored(f.Ignored), findings.PeerURL(features.PeerURLMismatch),
		findings.Credentials(features.Credentials), findings.Telemetry(features.ExportFailing, features.LogDropping),
		f.assessable().Conditions(m.ID == c.Leader))
	if h.Backup != nil {
		list = append(list, jobs.Backup(h.Backup.of(f), h.Backup.Error)...)
	}
	if h.Scrub != nil && c.Health != nil && c.Health.Unknown == 0 { // etcd takes no part in a scrub
		list = append(list, jobs.Scrub(h.Scrub.of(f), f.Store.Size)...)
	}
	return list
}

func (j *Job) of(f *Figures) jobs.Job {
	job := jobs.Job{Interval: fromSeconds(j.Interval), Up: fromSeconds(f.Up)}
	if j.Age != nil {
		job.Age = max(fromSeconds(*j.Age), time.Millisecond)
	}
	return job
}
