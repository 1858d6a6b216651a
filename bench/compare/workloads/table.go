package workloads

import (
	"fmt"
	"math"
	"slices"

	workload "sluice/bench/compare/rows"
	"sluice/bench/report/term"
	"sluice/bench/stats"
)

// median formats the median of a metric over the runs.
func median(runs []workload.Sample, m workload.Metric) string {
	v, _ := values(runs, m)
	return number(stats.Median(v))
}

// printCell shows every metric of a cell.
func printCell(w *term.Writer, c CellResult) {
	w.Linef("\n%s (per %s; %s)", c.Cell, c.Op, term.Count(len(c.Sluice), "run"))
	if missing := c.missing(); missing != "" {
		w.Linef("  %s", missing)
		return
	}
	t := term.Table{Head: []string{"metric", "sluice", "etcd", "ratio [95 %]", ""}, Keys: 1, Text: []int{4}}
	if len(c.Etcd) == 0 {
		t.Head = t.Head[:2]
	}
	for _, m := range workload.Metrics() {
		if _, ok := values(c.Sluice, m); ok {
			t.Rows = append(t.Rows, []string{
				string(m), median(c.Sluice, m), median(c.Etcd, m), ratioText(c, m), quotient(m),
			})
		}
	}
	w.Table(t)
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

// quotient says which way round a metric's ratio is.
func quotient(m workload.Metric) string {
	if m.Inverse() {
		return "etcd/sluice"
	}
	return "sluice/etcd"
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

// compared returns the metrics of a cell that tell most: cost, speed, and what the cell is about.
func compared(c CellResult) []workload.Metric {
	want := append([]workload.Metric{
		workload.CPU, workload.Allocs, workload.Rate, workload.P99, workload.Wall, workload.Peak,
	}, c.Main...)
	return slices.DeleteFunc(workload.Metrics(), func(m workload.Metric) bool { return !slices.Contains(want, m) })
}

func ratioText(c CellResult, m workload.Metric) string {
	r, ok := c.ratio(m)
	if !ok {
		return "-"
	}
	return term.Ratio(r)
}
