package workloads

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"sluice/bench/compare/workloads/workload"
	"sluice/bench/report/chart"
	"sluice/bench/report/saved"
	"sluice/bench/stats"
)

// Results are everything that a comparison has measured, as it is saved.
type Results struct {
	Format      int
	Began       time.Time
	Quick       bool
	Pairs       int
	Settings    workload.Settings
	CPUs        int
	Go          string
	SluiceFlags []string `json:",omitempty"`
	SluiceEnv   []string `json:",omitempty"`
	EtcdFlags   []string `json:",omitempty"`
	EtcdEnv     []string `json:",omitempty"`
	Cells       []CellResult
}

// CellResult are the runs of one cell; the n-th of both members are a pair.
type CellResult struct {
	Family, Title, Cell, Op string
	Gates                   []workload.Gate
	Event                   bool `json:",omitempty"` // each run is one event: the worst is shown, too
	Sluice, Etcd            []workload.Sample
	Error                   string `json:",omitempty"` // why runs are missing
	Skipped                 string `json:",omitempty"` // why there are none, where the machine cannot do it
}

func load(path string) (*Results, error) { return saved.Read[Results](path) }

// store saves r; an empty path is nowhere.
func (r *Results) store(path string) error { return saved.Write(path, r) }

// values are one metric of all runs, and whether every run has it.
func values(runs []workload.Sample, m workload.Metric) ([]float64, bool) {
	var v []float64
	for _, run := range runs {
		x, ok := run[m]
		if !ok {
			return nil, false
		}
		v = append(v, x)
	}
	return v, len(v) > 0
}

// ratio compares the members by a metric; false if it was not measured on both, or has no meaning.
func (c CellResult) ratio(m workload.Metric) (stats.Ratio, bool) {
	ours, ok := values(c.Sluice, m)
	theirs, also := values(c.Etcd, m)
	if !ok || !also {
		return stats.Ratio{}, false
	}
	r := stats.PairedRatio(ours, theirs)
	if m.Inverse() {
		r = stats.PairedRatio(theirs, ours)
	}
	return r, !math.IsNaN(r.Median) && !math.IsInf(r.Median, 0)
}

// advantage orients a metric's ratio so that a value above 1 is better than etcd.
func advantage(m workload.Metric, r stats.Ratio) stats.Ratio {
	if m.More() {
		return r
	}
	return stats.Ratio{Median: 1 / r.Median, Low: 1 / r.High, High: 1 / r.Low}
}

// Verdicts on a gate. A claim counts only if its interval lies on the right side as a whole.
const (
	met        = "PASS"
	unsure     = "UNSURE"
	missed     = "FAIL"
	unmeasured = "not measured"
)

// goal returns whether what a gate is about reaches its goal, too; empty if it has none.
func (c CellResult) goal(g workload.Gate) string {
	if g.Goal == 0 {
		return ""
	}
	g.Limit = g.Goal
	_, verdict := c.judge(g)
	return verdict
}

// judge returns what a gate is about, and whether it holds.
func (c CellResult) judge(g workload.Gate) (stats.Ratio, string) {
	var r stats.Ratio
	more := g.Metric.More()
	if g.Absolute {
		ours, ok := values(c.Sluice, g.Metric)
		if !ok {
			return r, unmeasured
		}
		r.Median, more = stats.Median(ours), false
		r.Low, r.High = stats.Bootstrap(ours)
		if g.Worst {
			r = stats.Ratio{Median: slices.Max(ours), Low: slices.Min(ours), High: slices.Max(ours)}
		}
	} else {
		var ok bool
		if r, ok = c.ratio(g.Metric); !ok {
			return r, unmeasured
		}
	}
	sure, likely := r.High <= g.Limit, r.Median <= g.Limit
	if more {
		sure, likely = r.Low >= g.Limit, r.Median >= g.Limit
	}
	switch {
	case sure:
		return r, met
	case likely:
		return r, unsure
	default:
		return r, missed
	}
}

// failures reports the cells that could not be measured.
func (r *Results) failures() error {
	var failed []error
	for _, c := range r.Cells {
		if c.Error != "" {
			failed = append(failed, fmt.Errorf("%s: %s", c.name(), c.Error))
		}
	}
	return errors.Join(failed...)
}

// name identifies a cell among those of all workloads.
func (c CellResult) name() string { return nameOf(c.Family) + ": " + c.Cell }

// find returns the cell of the same name.
func (r *Results) find(c CellResult) (CellResult, bool) {
	i := slices.IndexFunc(r.Cells, func(o CellResult) bool { return o.Family == c.Family && o.Cell == c.Cell })
	if i < 0 {
		return CellResult{}, false
	}
	return r.Cells[i], true
}

// drawing shows how we compare: what gates are about, else throughput and CPU, always so that more is better.
func (r *Results) drawing() chart.Report {
	report := chart.Report{
		Title: "Sluice compared with etcd",
		Notes: []string{fmt.Sprintf(
			"%s, %d CPUs, %s, medians of %d pairs; a bar to the right is better than etcd, a red mark is a gate",
			r.Began.Format(time.RFC1123), r.CPUs, r.Go, r.Pairs)},
	}
	table := chart.Table{Head: []string{"cell", "metric", "sluice", "etcd", "ratio", "from", "to", "gate", ""}}
	var family chart.Ratios
	for _, c := range r.Cells {
		if nameOf(c.Family) != family.Title {
			report.Panels = appendRatios(report.Panels, family)
			family = chart.Ratios{Title: nameOf(c.Family), Unit: c.Title}
		}
		for _, g := range c.drawn() {
			ratio, ok := c.ratio(g.Metric)
			if !ok {
				continue
			}
			better, gate, verdict := advantage(g.Metric, ratio), "", ""
			bar := chart.Ratio{
				Name: c.Cell + " " + string(g.Metric), Value: better.Median, Low: better.Low, High: better.High,
			}
			if g.Limit != 0 {
				_, verdict = c.judge(g)
				gate, bar.Gate = number(g.Limit), g.Limit
				if !g.Metric.More() {
					bar.Gate = 1 / g.Limit
				}
			}
			family.Bars = append(family.Bars, bar)
			ours, _ := values(c.Sluice, g.Metric)
			theirs, _ := values(c.Etcd, g.Metric)
			table.Rows = append(table.Rows, []string{
				c.name(), string(g.Metric), number(stats.Median(ours)), number(stats.Median(theirs)),
				number(ratio.Median), number(ratio.Low), number(ratio.High), gate, verdict,
			})
		}
	}
	report.Panels = appendRatios(report.Panels, family)
	report.Tables = []chart.Table{table}
	return report
}

// drawn are the comparisons of a cell that a drawing has.
func (c CellResult) drawn() []workload.Gate {
	var gates []workload.Gate
	for _, g := range c.Gates {
		if !g.Absolute {
			gates = append(gates, g)
		}
	}
	if len(gates) == 0 {
		gates = []workload.Gate{{Metric: workload.Rate}, {Metric: workload.CPU}}
	}
	return gates
}

func appendRatios(panels []chart.Panel, r chart.Ratios) []chart.Panel {
	if len(r.Bars) == 0 {
		return panels
	}
	return append(panels, r)
}
