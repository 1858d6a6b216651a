package measure

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"sluice/bench/report/page"
	"sluice/bench/report/term"
	"sluice/internal/gates"
	"sluice/internal/steps"
	"sluice/internal/text"
)

const (
	// screenLines bounds the output without --details. Up to headingLines of them are printed before the run.
	screenLines, headingLines = 45, 4
	// The table of steps has between stepsMin and stepsMax of them, as room allows. That of waits has half as many rows.
	stepsMin, stepsMax = 2, 12
	barColumns         = 20
)

// screen returns the summary of the results. If it is too long, the shortest steps and waits are left out, and then
// the advice for all workloads but the first. before may be nil.
func (r *StageResults) screen(t *target, before *StageResults) string {
	totals := runTable(r.runs())
	if term.IsTerminal(t.Stdout) { // a unit in each cell would shift the columns that scripts read
		totals = readable(totals, span)
	}
	var out strings.Builder
	for _, advised := range [][]Run{r.runs(), {r.Run}} {
		for rows := stepsMax; rows >= stepsMin; rows-- {
			out.Reset()
			w := term.NewWriter(&out)
			r.printRuns(w, totals, t.unmetered)
			r.Run.printSteps(w, rows)
			r.Run.printWaits(w, r.Names, rows/2)
			if before != nil {
				r.printChanges(w, before)
			}
			t.printAdvice(w, advised)
			if len(adviceOf(advised)) < len(adviceOf(r.runs())) {
				w.Linef("The other workloads have more advice, which --details and --report show.")
			}
			if strings.Count(out.String(), "\n") <= screenLines-headingLines {
				return out.String()
			}
		}
	}
	return out.String()
}

// span formats microseconds for a terminal.
func span(micros float64) string { return strings.ReplaceAll(page.Duration(micros), "\u00a0", " ") }

// printSteps shows the n longest steps of the mean request, in their order.
func (r Run) printSteps(w *term.Writer, n int) {
	if r.Parts == nil {
		if len(r.Members) > 0 {
			w.Linef("\nA request's time cannot be divided into steps. The members may have other clients.")
		}
		return
	}
	longest := slices.SortedFunc(slices.Values(r.Parts), func(a, b Part) int { return cmp.Compare(b.total(), a.total()) })
	t := term.Table{Keys: 1, Text: []int{3, 4}}
	t.Head = []string{"mean " + r.Workload + " request", span(r.Mean), "", "", ""}
	add := func(name, meaning string, micros float64) {
		share := micros / r.Mean
		bar := strings.Repeat("#", int(math.Round(barColumns*share)))
		t.Rows = append(t.Rows, []string{"  " + name, span(micros), fmt.Sprintf("%.0f %%", 100*share), bar, meaning})
	}
	rest := 0.0
	for _, p := range r.Parts {
		if slices.Index(longest, p) < n && p.total() >= r.Mean/200 {
			add(p.Name, steps.Of(p.Name).Meaning, p.total())
		} else {
			rest += p.total()
		}
	}
	if rest > 0 {
		add("other steps", "", rest)
	}
	w.Linef("")
	w.Table(t)
	if r.Others > 0 {
		w.Linef("The steps include %.0f requests of other clients.", r.Others)
	}
}

// holdup is a full mailbox, or another limit, that made work wait on one member.
type holdup struct {
	name, member          string
	waits, mean, rejected float64 // mean is in microseconds, or 0 if it is not known
}

// holdups lists the gates at which requests waited, and the mailboxes that were full but are not among those.
func (f Flow) holdups() (all []holdup) {
	values := map[string]string{}
	for _, m := range f.Mailboxes {
		gated := false
		for _, setting := range m.Settings {
			name, _, _ := strings.Cut(setting, "=")
			values[name] = setting
			gated = gated || slices.ContainsFunc(f.Gates, func(g GateFlow) bool { return g.Name == name })
		}
		if m.Rejected > 0 || m.Blocked > 0 && !gated {
			all = append(all, holdup{name: "mailbox " + m.Name, member: f.Member, waits: m.Blocked, rejected: m.Rejected})
		}
	}
	for _, g := range f.Gates {
		if at, known := gates.Table[g.Name]; !known || at.Step || at.Within != nil {
			all = append(all, holdup{name: cmp.Or(values[g.Name], g.Name), member: f.Member, waits: g.Held, mean: g.Wait})
		}
	}
	return all
}

// printWaits shows the n worst holdups, each on its worst member, and every member's sync time.
func (r Run) printWaits(w *term.Writer, names map[string]string, n int) {
	if len(r.Members) == 0 {
		return
	}
	var all []holdup
	var syncs []string
	for _, f := range r.Members {
		f.Member = text.Printable(f.Member)
		all = append(all, f.withPeerNames(names).holdups()...)
		if f.Leading {
			f.Member += " (leader)"
		}
		syncs = append(syncs, f.Member+" "+span(f.Fsync))
	}
	slices.SortStableFunc(all, func(a, b holdup) int {
		return cmp.Or(cmp.Compare(b.rejected, a.rejected), cmp.Compare(b.waits*b.mean, a.waits*a.mean))
	})
	t := term.Table{Keys: 2, Head: []string{"work waited at", "most on", "waits", "mean wait", "rejected"}}
	for i, h := range all {
		if !slices.ContainsFunc(all[:i], func(worse holdup) bool { return worse.name == h.name }) {
			t.Rows = append(t.Rows,
				[]string{text.Printable(h.name), h.member, number0(h.waits), span(h.mean), number0(h.rejected)})
		}
	}
	if slices.ContainsFunc(r.Members, func(f Flow) bool { return f.Fsync > 0 }) {
		w.Linef("Mean fsync: %s", strings.Join(syncs, ", "))
	}
	if len(t.Rows) == 0 {
		w.Linef("\nNo full mailbox or other limit made work wait.")
		return
	}
	if len(t.Rows) > n {
		t.Head[0], t.Rows = fmt.Sprintf("%s (%d of %d; see --details)", t.Head[0], n, len(t.Rows)), t.Rows[:n]
	}
	w.Linef("")
	w.Table(t)
}

// printChanges has one row for each workload that the earlier results have too.
func (r *StageResults) printChanges(w *term.Writer, before *StageResults) {
	if r.printAgainstHeading(w, before); r.searched() {
		return
	}
	t := term.Table{Keys: 1, Head: []string{"change", "ops/s", "p50", "p99", "server CPU/op"}}
	for _, is := range r.runs() {
		row := []string{is.Workload, "not run"}
		if was, ok := before.counterpart(is.Workload); ok {
			row = append(row[:1], term.Change(was.Rate, is.Rate), term.Change(was.P50, is.P50),
				term.Change(was.P99, is.P99), term.Change(was.CPU, cmp.Or(is.CPU, math.NaN())))
		}
		t.Rows = append(t.Rows, row)
	}
	w.Table(t)
}
