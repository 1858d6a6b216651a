package measure

import (
	"fmt"
	"time"

	"sluice/bench/report/term"
	"sluice/internal/text"
)

const loadsDiffer = "Warning: the loads differ, which may explain the changes."

// printAgainstHeading names the earlier run with which the following tables compare the current one.
func printAgainstHeading(w *term.Writer, began time.Time, earlier, current string) {
	w.Linef("\nAgainst %s, %s", began.Format("2006-01-02 15:04"), describeEarlier(earlier, current))
}

// printAgainstHeading also names both servers.
func (r *StageResults) printAgainstHeading(w *term.Writer, before *StageResults) {
	printAgainstHeading(w, before.Began, before.Load, r.Load)
	w.Linef("%s", describeChange(before.Run.Server, r.Run.Server))
}

// summarizeChanges names both servers and gives each workload's change in a sentence. before may be nil.
func (r *StageResults) summarizeChanges(before *StageResults) []string {
	if before == nil {
		return nil
	}
	lines := []string{describeChange(before.Run.Server, r.Run.Server)}
	for _, is := range r.runs() {
		if was, ok := r.counterpart(before, is); ok {
			lines = append(lines, fmt.Sprintf("%s: throughput %s, p99 %s.",
				is.Workload, term.Change(was.Rate, is.Rate), term.Change(was.P99, is.P99)))
		}
	}
	if before.Load != r.Load {
		lines = append(lines, loadsDiffer)
	}
	return lines
}

// describeChange names the servers of a comparison.
func describeChange(before, now string) string {
	return "The change is from " + label(before, "before") + " to " + label(now, "now") + "."
}

// label names a run by its server and its place in a comparison. Older files lack the server.
func label(server, when string) string {
	if server == "" {
		return when
	}
	return text.Printable(server) + " (" + when + ")"
}

// describeEarlier returns the description of an earlier load, with a warning if it differs from the current one.
func describeEarlier(earlier, current string) string {
	if earlier == current {
		return earlier
	}
	return earlier + ".\n" + loadsDiffer
}
