package workloads

import (
	"math"
	"slices"

	workload "sluice/bench/compare/rows"
	"sluice/bench/report/chart"
	"sluice/bench/report/term"
	"sluice/bench/stats"
)

// stolenPercentMax is the steal time above which tail latencies may be the hypervisor's.
const stolenPercentMax = 1

// column is one of the main results. A cell reports the first of the metrics that it has.
type column struct {
	title, ratioTitle string
	metrics           []workload.Metric
}

func columns() []column {
	return []column{
		{"ops/s", "throughput", []workload.Metric{workload.Rate}},
		{"p50 us", "p50 latency", []workload.Metric{workload.P50}},
		{"p99 us", "p99 latency", []workload.Metric{workload.P99}},
		{"CPU us/op", "CPU per op", []workload.Metric{workload.CPU}},
		{"MiB", "peak memory", []workload.Metric{workload.Peak, workload.Resident}},
		{"time ms", "duration", []workload.Metric{workload.Wall}},
	}
}

func (col column) metric(c CellResult) (workload.Metric, bool) {
	for _, m := range col.metrics {
		if _, ok := values(c.Sluice, m); ok && c.Error == "" {
			return m, true
		}
	}
	return "", false
}

// measuredColumns returns the columns for which any of the cells has a value.
func measuredColumns(cells []CellResult) []column {
	return slices.DeleteFunc(columns(), func(col column) bool {
		return !slices.ContainsFunc(cells, func(c CellResult) bool {
			_, ok := col.metric(c)
			return ok
		})
	})
}

// printWorkload shows the results of one family's cells.
func printWorkload(w *term.Writer, cells []CellResult, details bool) {
	name := lookup(cells[0].Family)
	w.Linef("\n%s: %s", name.name, name.summary)
	if !details {
		printMedians(w, cells)
		return
	}
	for _, c := range cells {
		printCell(w, c)
	}
}

// printMedians shows each server's main results, under the name of each cell.
func printMedians(w *term.Writer, cells []CellResult) {
	shown := measuredColumns(cells)
	t := term.Table{Head: []string{"case", "server"}, Keys: 2}
	for _, col := range shown {
		t.Head = append(t.Head, col.title)
	}
	add := func(c CellResult, label, server string, runs []workload.Sample) {
		row := []string{label, server}
		for _, col := range shown {
			m, _ := col.metric(c)
			v, _ := values(runs, m)
			row = append(row, chart.Number(stats.Median(v)))
		}
		t.Rows = append(t.Rows, row)
	}
	for _, c := range cells {
		if c.missing() == "" {
			add(c, c.Cell, "sluice", c.Sluice)
			if len(c.Etcd) > 0 {
				add(c, "", "etcd", c.Etcd)
			}
		}
	}
	if len(t.Rows) > 0 {
		w.Table(t)
	}
	for _, c := range cells {
		if missing := c.missing(); missing != "" {
			w.Linef("%s: %s", c.Cell, missing)
		}
	}
}

// printRatios ends a comparison with one row for each workload. It prints nothing if etcd was not measured.
func (r *Results) printRatios(w *term.Writer) {
	paired := slices.DeleteFunc(slices.Clone(r.Cells), func(c CellResult) bool {
		return c.missing() != "" || len(c.Etcd) == 0
	})
	if len(paired) == 0 {
		return
	}
	shown := measuredColumns(paired)
	t := term.Table{Head: []string{"workload", "cases"}, Keys: 1}
	for _, col := range shown {
		t.Head = append(t.Head, col.ratioTitle)
	}
	for _, name := range workloadNames() {
		cells := slices.DeleteFunc(slices.Clone(paired), func(c CellResult) bool { return c.Family != name.id })
		if len(cells) == 0 {
			continue
		}
		row := []string{name.name, chart.Number(float64(len(cells)))}
		for _, col := range shown {
			row = append(row, col.meanAdvantage(cells))
		}
		t.Rows = append(t.Rows, row)
	}
	if stolen := stolenPercent(paired); stolen >= stolenPercentMax {
		w.Linef("\nWarning: the hypervisor took %.1f %% of the CPU time, so the p99 latencies may be its own.", stolen)
	}
	w.Linef("\nHow many times better Sluice is than etcd, as a geometric mean over each workload's cases. Below 1, " +
		"etcd is better. Ratios in parentheses are within the noise. --details shows more.\n")
	w.Table(t)
}

// meanAdvantage formats the geometric mean of the cells' ratios. It is in parentheses if its interval includes 1.
func (col column) meanAdvantage(cells []CellResult) string {
	var sum stats.Ratio // of logarithms
	n, repeated := 0.0, true
	for _, c := range cells {
		m, _ := col.metric(c)
		if r, ok := c.ratio(m); ok && r.Median > 0 {
			r = advantage(m, r)
			sum = stats.Ratio{
				Median: sum.Median + math.Log(r.Median), Low: sum.Low + math.Log(r.Low), High: sum.High + math.Log(r.High),
			}
			n, repeated = n+1, repeated && len(c.Etcd) > 1
		}
	}
	text := number(math.Exp(sum.Median / n))
	if n == 0 || repeated && (sum.Low > 0 || sum.High < 0) {
		return text
	}
	return "(" + text + ")"
}

// stolenPercent returns the median steal time of all runs.
func stolenPercent(cells []CellResult) float64 {
	var all []float64
	for _, c := range cells {
		v, _ := values(slices.Concat(c.Sluice, c.Etcd), workload.Stolen)
		all = append(all, v...)
	}
	return stats.Median(all)
}
