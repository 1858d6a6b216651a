package workloads

import (
	"fmt"
	"math"
	"slices"

	"sluice/bench/compare/workloads/workload"
	"sluice/bench/report/term"
	"sluice/bench/stats"
)

// median formats the median of a metric over the runs.
func median(runs []workload.Sample, m workload.Metric) string {
	v, _ := values(runs, m)
	return number(stats.Median(v))
}

// printCell shows every metric of a cell, and its gates. For single events it adds the maximum.
func printCell(w *term.Writer, c CellResult) {
	w.Linef("\n%s (per %s; %s)", c.Cell, c.Op, term.Count(len(c.Sluice), "run"))
	if missing := c.missing(); missing != "" {
		w.Linef("  %s", missing)
		return
	}
	value := func(runs []workload.Sample, m workload.Metric) string {
		if v, ok := values(runs, m); ok && c.Event {
			return fmt.Sprintf("%s (max %s)", median(runs, m), number(slices.Max(v)))
		}
		return median(runs, m)
	}
	t := term.Table{Head: []string{"metric", "sluice", "etcd", "ratio [95 %]", ""}, Keys: 1, Text: []int{4}}
	if len(c.Etcd) == 0 {
		t.Head = t.Head[:2]
	}
	for _, m := range workload.Metrics() {
		if _, ok := values(c.Sluice, m); ok {
			t.Rows = append(t.Rows, []string{
				string(m), value(c.Sluice, m), value(c.Etcd, m), ratioText(c, m), subject(workload.Gate{Metric: m}),
			})
		}
	}
	w.Table(t)
	printGates(w, c)
}

// missing says why a cell has no result, or returns "".
func (c CellResult) missing() string {
	switch {
	case c.Error != "":
		return "failed: " + c.Error
	case c.Skipped != "":
		return "skipped: " + c.Skipped
	}
	return ""
}

// printGates shows each measured gate of a cell, with its limit and goal.
func printGates(w *term.Writer, c CellResult) {
	for _, g := range c.Gates {
		r, verdict := c.judge(g)
		if verdict == unmeasured {
			continue
		}
		goal := ""
		if g.Goal != 0 {
			goal = fmt.Sprintf(", goal %s %s", number(g.Goal), c.goal(g))
		}
		w.Linef("  %s, %s %s: gate %s %s %s%s",
			g.Metric, subject(g), term.Ratio(r), bound(g), number(g.Limit), verdict, goal)
	}
}

// printGateSummary counts the verdicts of all gates and goals.
func (r *Results) printGateSummary(w *term.Writer) {
	gates, goals := map[string]int{}, map[string]int{}
	for _, c := range r.Cells {
		for _, g := range c.Gates {
			_, verdict := c.judge(g)
			gates[verdict]++
			goals[c.goal(g)]++
		}
	}
	counted := func(n map[string]int) string {
		return fmt.Sprintf("%d %s, %d %s, %d %s", n[met], met, n[unsure], unsure, n[missed], missed)
	}
	w.Linef("\n%s. Gates: %s, %d not measured. Goals: %s.",
		term.Count(len(r.Cells), "case"), counted(gates), gates[unmeasured], counted(goals))
}

func subject(g workload.Gate) string {
	switch {
	case g.Worst:
		return "sluice's worst"
	case g.Absolute:
		return "sluice"
	case g.Metric.Inverse():
		return "etcd/sluice"
	default:
		return "sluice/etcd"
	}
}

func bound(g workload.Gate) string {
	if g.Metric.More() && !g.Absolute {
		return "at least"
	}
	return "at most"
}

// number writes v with about three digits.
func number(v float64) string {
	switch a := math.Abs(v); {
	case math.IsNaN(v):
		return "-"
	case v == 0:
		return "0"
	case a >= 100:
		return fmt.Sprintf("%.0f", v)
	case a >= 10:
		return fmt.Sprintf("%.1f", v)
	case a >= 0.1:
		return fmt.Sprintf("%.2f", v)
	default:
		return fmt.Sprintf("%.4f", v)
	}
}

// printAgainst shows, for each cell that both results have, how our own values and the ratios have moved.
func printAgainst(w *term.Writer, before, now Results) {
	w.Linef("\nAgainst %s", before.Began.Format("2006-01-02 15:04"))
	if before.Quick != now.Quick || before.Settings != now.Settings {
		w.Linef("The two runs used different settings. Cases of different sizes are left out.")
	}
	for _, c := range now.Cells {
		old, ok := before.find(c)
		if !ok {
			continue
		}
		t := term.Table{Head: []string{"metric", "before", "now", "change", "ratio before", "ratio now"}, Keys: 1}
		for _, m := range compared(c) {
			a, ok := values(old.Sluice, m)
			b, also := values(c.Sluice, m)
			if ok && also {
				was, is := stats.Median(a), stats.Median(b)
				t.Rows = append(t.Rows, []string{
					string(m), number(was), number(is), term.Change(was, is), ratioText(old, m), ratioText(c, m),
				})
			}
		}
		w.Linef("\n%s", c.name())
		w.Table(t)
	}
}

// compared are the metrics of a cell that tell most: cost, speed, and what gates are about.
func compared(c CellResult) []workload.Metric {
	want := map[workload.Metric]bool{
		workload.CPU: true, workload.Allocs: true, workload.Rate: true, workload.P99: true, workload.Wall: true,
		workload.Peak: true,
	}
	for _, g := range c.Gates {
		want[g.Metric] = true
	}
	var all []workload.Metric
	for _, m := range workload.Metrics() {
		if want[m] {
			all = append(all, m)
		}
	}
	return all
}

func ratioText(c CellResult, m workload.Metric) string {
	r, ok := c.ratio(m)
	if !ok {
		return "-"
	}
	return term.Ratio(r)
}
