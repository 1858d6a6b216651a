package findings

import (
	"slices"

	"sluice/internal/calls"
	"sluice/internal/condition"
)

const diskRunbook = "a-disk-is-slow"

// DiskRisk follows a sentence about a slow disk that the quorum does not need.
const DiskRisk = "Clients do not wait for it, but they can if another member fails."

// isSteadilySlowDisk reports whether the WAL is slow now, and its mean sync describes that better than one batch does.
func (s Stage) isSteadilySlowDisk() bool {
	slowNow := s.Fsync > SlowAbove || s.InHand > StuckAbove
	return s.Name == "persist" && slowNow && s.FsyncMean > SlowAbove && s.InHand < 2*s.FsyncMean
}

// addDiskRisk completes the finding about a voter's slow disk, if a quorum has fast disks and the calls are fast too.
func (c Cluster) addDiskRisk(found []condition.Condition) {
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
		case i < 0 && m.Figures != nil:
			fast++
		}
	}
	delayed := c.Calls.Total(calls.Slow).Count + c.Calls.Total(calls.Failed).Count
	if 2*fast <= voters || delayed >= delayedShareMax*c.Calls.Writes {
		return
	}
	for _, i := range slow {
		found[i].Text += " " + DiskRisk
	}
}
