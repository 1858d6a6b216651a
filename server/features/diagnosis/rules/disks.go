package rules

import (
	"slices"
	"time"

	"sluice/internal/calls"
	"sluice/internal/condition"
	"sluice/tracing/metrics"
)

const diskRunbook = "a-disk-is-slow"

// DiskRisk follows a sentence about a slow disk that the quorum does not need.
const DiskRisk = "Clients do not wait for it, but they can if another member fails."

// SlowSync is the mean time of a sync above which a disk is slow. The alert SluiceFsyncSlow has it too.
const SlowSync = 50 * time.Millisecond

// syncsMin is the number of syncs from which their mean says something about a disk.
const syncsMin = 5

// isSlowDisk is the one definition of a slow disk, given the WAL's syncs in any window.
func isSlowDisk(syncs metrics.Timing) bool {
	return syncs.Count >= syncsMin && syncs.Mean() > SlowSync.Seconds()
}

// addDiskRisk completes the finding about a voter's slow disk, if a quorum has fast disks and the calls are fast too.
func (c status) addDiskRisk(found []condition.Condition) {
	const delayedShareMax = 0.01
	var slow []int // positions in found
	voters, fast := 0, 0
	for _, m := range c.Members {
		if m.Learner {
			continue
		}
		voters++
		i := slices.IndexFunc(found, func(f condition.Condition) bool {
			return f.Member == m.ID && f.Runbook == condition.Runbooks+diskRunbook
		})
		switch {
		case i >= 0 && found[i].Kind == condition.Slow: // a lasting stall does delay the member's own clients
			slow = append(slow, i)
		case i < 0 && m.Current() != nil:
			fast++
		}
	}
	delayed := c.record().Total(calls.Slow).Count + c.record().Total(calls.Failed).Count
	if 2*fast <= voters || delayed >= delayedShareMax*c.record().Writes {
		return
	}
	for _, i := range slow {
		found[i].Text += " " + DiskRisk
	}
}
