package measure

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/load/builtin"
	"sluice/bench/report/term"
	"sluice/internal/text"
)

// loadsDiffer returns a warning that names the parts in which the descriptions of two loads differ.
func loadsDiffer(earlier, current string) string {
	parts := func(load string) []string { return strings.Split(strings.ReplaceAll(load, "; ", ", "), ", ") }
	only := func(load, other string) string {
		own := slices.DeleteFunc(parts(load), func(part string) bool { return slices.Contains(parts(other), part) })
		return cmp.Or(strings.Join(own, ", "), "nothing else")
	}
	return fmt.Sprintf("Warning: the loads differ, which may explain the changes. Before: %s. Now: %s.",
		only(earlier, current), only(current, earlier))
}

// checkComparable refuses earlier results that have none of the workloads. before may be nil.
func (o *options) checkComparable(before *StageResults) error {
	if before == nil || slices.ContainsFunc(o.workloads, func(w builtin.Workload) bool {
		_, found := before.counterpart(w.Name)
		return found
	}) {
		return nil
	}
	return flags.Invalid(fmt.Errorf("--against: the results in %s are for another workload: %s", o.against,
		text.Printable(before.Load)))
}

// printAgainstHeading names the earlier run with which the following tables compare the current one.
func printAgainstHeading(w *term.Writer, began time.Time, earlier, current string) {
	w.Linef("\nAgainst %s, %s", began.Format("2006-01-02 15:04"), describeEarlier(earlier, current))
}

// printAgainstHeading also names both servers.
func (r *StageResults) printAgainstHeading(w *term.Writer, before *StageResults) {
	printAgainstHeading(w, before.Began, before.Load, r.Load)
	w.Linef("%s", describeChange(before.Run.Server, r.Run.Server))
	for _, line := range r.caveats(before) {
		w.Linef("%s", line)
	}
}

// length describes how long each run lasts.
func (o *options) length() string {
	if o.spec.Duration > 0 {
		return o.spec.Duration.Round(time.Millisecond).String()
	}
	return term.Count(o.spec.Ops, "operation")
}

// caveats returns what a reader of a comparison must know: failed requests, restarts, and what was different.
func (r *StageResults) caveats(before *StageResults) (lines []string) {
	for _, is := range r.runs() {
		was, ok := before.counterpart(is.Workload)
		if ok && was.Failed+is.Failed > 0 {
			lines = append(lines, fmt.Sprintf("Failed requests of %s: %d before, %d now.", is.Workload, was.Failed, is.Failed))
		}
		if ok && (was.Restarted || is.Restarted) {
			lines = append(lines, "The CPU time of "+is.Workload+" is not compared, because a member restarted.")
		}
	}
	var differences []string
	differs := func(name, was, is string) {
		if was != is {
			differences = append(differences, fmt.Sprintf("%s (%s before, %s now)", name, cmp.Or(was, "none"), cmp.Or(is, "none")))
		}
	}
	differs("member flags", strings.Join(before.Flags, " "), strings.Join(r.Flags, " "))
	if !before.Recorded.IsZero() && !r.Recorded.IsZero() {
		differs("recording", before.Recorded.Format(time.DateTime), r.Recorded.Format(time.DateTime))
	}
	if before.Length != "" {
		differs("endpoints", strings.Join(before.Endpoints, ","), strings.Join(r.Endpoints, ","))
		differs("length", before.Length, r.Length)
	}
	for _, name := range slices.Sorted(maps.Keys(r.Settings)) {
		if was, known := before.Settings[name]; known {
			differs(name, was, r.Settings[name])
		}
	}
	if differences != nil {
		lines = append(lines, text.Printable("The runs differ in "+text.List(differences)+"."))
	}
	return lines
}

// summarizeChanges names both servers and gives each workload's change in a sentence. before may be nil.
func (r *StageResults) summarizeChanges(before *StageResults) []string {
	if before == nil {
		return nil
	}
	lines := []string{describeChange(before.Run.Server, r.Run.Server)}
	for _, is := range r.runs() {
		if was, ok := before.counterpart(is.Workload); ok && !r.searched() {
			lines = append(lines, fmt.Sprintf("%s: throughput %s, p99 %s.",
				is.Workload, term.Change(was.Rate, is.Rate), term.Change(was.P99, is.P99)))
		}
	}
	if before.Load != r.Load {
		lines = append(lines, loadsDiffer(before.Load, r.Load))
	}
	return append(lines, r.caveats(before)...)
}

// describeChange names the servers of a comparison.
func describeChange(before, now string) string {
	return "The change is from " + label(before, "before") + " to " + label(now, "now") + ". " +
		"More throughput is better, and so is less latency or CPU time."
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
	return earlier + ".\n" + loadsDiffer(earlier, current)
}
