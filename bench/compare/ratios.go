package compare

import (
	"fmt"
	"math"
	"slices"

	"sluice/bench/report/chart"
	"sluice/bench/report/term"
	"sluice/bench/stats"
)

// Ratios has a row for each figure: the median of each server, and Sluice's divided by the others'.
func Ratios(runs []Run) term.Table {
	t, others := term.Table{Head: []string{"measure", "Sluice"}, Keys: 1}, []string{"etcd"}
	if slices.ContainsFunc(runs, func(r Run) bool { return r.Server == "control" }) {
		others = append(others, "control")
	}
	for _, other := range others {
		t.Head = append(t.Head, other, "Sluice / "+other)
	}
	for i, figure := range runs[0].Figures {
		ours := median(runs, "Sluice", i)
		row := []string{figure.Name, Number(ours)}
		for _, other := range others {
			theirs, ratio := median(runs, other, i), "-"
			if ours > 0 && theirs > 0 {
				ratio = fmt.Sprintf("%.2f", ours/theirs)
			}
			row = append(row, Number(theirs), ratio)
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

// median returns the median of one of a server's figures, or NaN if it has no run.
func median(runs []Run, server string, figure int) float64 {
	var values []float64
	for _, r := range runs {
		if r.Server == server {
			values = append(values, r.Figures[figure].Value)
		}
	}
	return stats.Median(values)
}

// Number formats a figure, and keeps every digit of a large count. NaN is a dash.
func Number(v float64) string {
	switch {
	case math.IsNaN(v):
		return "-"
	case v >= 100:
		return fmt.Sprintf("%.0f", v)
	}
	return chart.Number(v)
}

// TailRatio formats the ratio of two servers' p99 over all rounds, with its interval if there are enough rounds.
func TailRatio(over, under []*stats.Histogram) string {
	ratio, low, high := stats.TailRatio(over, under)
	if len(over) < stats.IntervalRoundsMin {
		low = math.NaN()
	}
	return term.Ratio(stats.Ratio{Median: ratio, Low: low, High: high})
}
