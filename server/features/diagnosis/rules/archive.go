package rules

import (
	"cmp"
	"time"

	"sluice/internal/condition"
	"sluice/internal/text"
	"sluice/server/report"
)

// archiveLagMax is how far the archive may be behind. It is normally a second or two.
const archiveLagMax = time.Minute

// archiveLag reports the members' largest lag. A member without a leader may not know what others have archived.
func (c status) archiveLag() []condition.Condition {
	var lag time.Duration
	lastError := ""
	for _, m := range c.Members {
		a := cmp.Or(healthOf(m).Archive, new(report.Archive))
		lag = max(lag, fromSeconds(a.Lag))
		if a.Error != "" && (lastError == "" || m.ID == c.Leader) {
			lastError = " Last error on " + m.Title() + ": " + a.Error
		}
	}
	return condition.If(c.Leader != "" && lag > archiveLagMax,
		condition.Archive.Warn("The archive is %s behind.%s", text.Duration(lag), lastError).See("the-archive-is-behind"))
}
