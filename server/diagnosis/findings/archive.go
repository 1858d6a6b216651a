package findings

import (
	"time"

	"sluice/internal/condition"
	"sluice/internal/text"
)

// archiveLagMax is how far the archive may be behind. It is normally a second or two.
const archiveLagMax = time.Minute

// archiveLag reports the members' largest lag. A member without a leader may not know what others have archived.
func (c Cluster) archiveLag() []condition.Condition {
	var lag time.Duration
	cause := ""
	for _, m := range c.Members {
		lag = max(lag, m.ArchiveLag)
		if m.ArchiveError != "" && (cause == "" || m.Leader) {
			cause = " Last error on " + m.name() + ": " + m.ArchiveError
		}
	}
	return condition.If(c.HasLeader && lag > archiveLagMax,
		condition.Archive.Warn("The archive is %s behind.%s", text.Duration(lag), cause).See("the-archive-is-behind"))
}
