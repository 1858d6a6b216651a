package findings

import (
	"fmt"
	"time"
)

// archiveLagMax is how far the archive may be behind. It is normally a second or two.
const archiveLagMax = time.Minute

// archive returns the findings for the whole cluster. A member without a leader may not know what others have archived.
func (c Cluster) archive() (found []Finding) {
	var lag time.Duration
	var gapBefore int64
	cause, problem := "", ""
	for _, m := range c.Members {
		if lag = max(lag, m.ArchiveLag); m.ArchiveError != "" && (cause == "" || m.Leader) {
			cause = " Last error on " + m.name() + ": " + m.ArchiveError
		}
		if gapBefore = max(gapBefore, m.ArchiveGapBefore); m.ArchiveProblem != "" && (problem == "" || m.Leader) {
			problem = "The archive needs attention on " + m.name() + ": " + m.ArchiveProblem
		}
	}
	warn := func(runbook, text string) {
		found = append(found, Finding{Level: Warn, Kind: OldArchive, Runbook: runbook, Text: text})
	}
	switch {
	case !c.HasLeader:
	case lag > archiveLagMax && (cause != "" || problem == ""):
		warn(runbookArchive, "The archive is "+Duration(lag)+" behind."+cause)
	case problem != "":
		warn(runbookArchiveFault, problem)
	}
	if gapBefore != 0 {
		warn(runbookArchiveFault, fmt.Sprintf("The archive had a gap or lost objects, and resumes at revision %d.", gapBefore))
	}
	return found
}
