package findings

import (
	"cmp"
	"fmt"
	"time"
)

const (
	// jobGrace is the time that a member gets for a backup or a scrub pass that is due.
	jobGrace = 15 * time.Minute
	// scrubBytesPerSecond is the assumed speed of a scrub pass.
	scrubBytesPerSecond = 8 << 20
)

// jobs returns the findings about the periodic jobs of a member with figures. A job that has never succeeded is as old
// as the process.
func (c Cluster) jobs(m Member) (found []Finding) {
	warn := func(kind Kind, runbook, text string) {
		found = append(found, Finding{Level: Warn, Kind: kind, Runbook: runbook, Text: text})
	}
	up := m.Figures.Up
	last := m.name() + " has no backup."
	if m.BackupAge > 0 {
		last = fmt.Sprintf("The last backup of %s is %s old.", m.name(), Duration(m.BackupAge))
	}
	switch {
	case m.BackupError != "":
		warn(OldBackup, runbookBackups, last+" Its attempts keep failing. Last error: "+m.BackupError)
	case m.BackupInterval > 0 && cmp.Or(m.BackupAge, up) > 2*m.BackupInterval+jobGrace && up > jobGrace:
		warn(OldBackup, runbookBackups, last)
	}
	pass := m.ScrubInterval + time.Duration(m.Figures.Size/scrubBytesPerSecond)*time.Second
	allScrub := c.Redundancy != nil && c.Redundancy.Unknown == 0 // etcd takes no part in a scrub
	if age := cmp.Or(m.ScrubAge, up); m.ScrubInterval > 0 && allScrub && age > 3*pass+time.Hour+jobGrace {
		warn(OldScrub, runbookScrubs, fmt.Sprintf("%s has had no clean scrub for %s.", m.name(), Duration(age)))
	}
	if m.CompactedEarly {
		warn(Compacted, runbookCompacted, m.name()+" has compacted early in the last 15 minutes, because the data in "+
			"use was near the quota. Clients that needed the lost revisions must list again.")
	}
	if m.DefragPostponed {
		warn(Defrag, runbookVolume, m.name()+" lacks the disk space for an automatic defragmentation.")
	}
	return found
}
