package measure

import (
	"time"

	"sluice/bench/internal/term"
	"sluice/internal/text"
)

// printAgainstHeading names the earlier run with which the following tables compare the current one.
func printAgainstHeading(w *term.Writer, began time.Time, earlier, current string) {
	w.Linef("\nAgainst %s, %s", began.Format("2006-01-02 15:04"), describeEarlier(earlier, current))
}

// printAgainstHeading also names both servers.
func (r *StageResults) printAgainstHeading(w *term.Writer, before *StageResults) {
	printAgainstHeading(w, before.Began, before.Load, r.Load)
	w.Linef("The change is from %s to %s.", before.Run.label("before"), r.Run.label("now"))
}

// label names a run by its server and its place in a comparison. Older files lack the server.
func (r Run) label(when string) string {
	if r.Server == "" {
		return when
	}
	return text.Printable(r.Server) + " (" + when + ")"
}

// describeEarlier returns the description of an earlier load, with a warning if it differs from the current one.
func describeEarlier(earlier, current string) string {
	if earlier == current {
		return earlier
	}
	return earlier + ".\nWarning: the loads differ, which may explain the changes."
}
