package measure

import (
	"time"

	"sluice/bench/internal/term"
)

// printAgainstHeading names the earlier run with which the following tables compare the current one.
func printAgainstHeading(w *term.Writer, began time.Time, earlier, current string) {
	w.Linef("\nAgainst %s, %s", began.Format("2006-01-02 15:04"), describeEarlier(earlier, current))
}

// describeEarlier returns the description of an earlier load, with a warning if it differs from the current one.
func describeEarlier(earlier, current string) string {
	if earlier == current {
		return earlier
	}
	return earlier + ".\nWarning: the loads differ, which may explain the changes."
}
