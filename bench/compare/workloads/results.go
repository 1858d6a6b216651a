package workloads

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	workload "sluice/bench/compare/rows"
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
	Main                    []workload.Metric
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

// drawing shows how we compare: each cell's main metrics, always so that more is better.
func (r *Results) drawing() chart.Report {
	report := chart.Report{
		Title: "Sluice compared with etcd",
		Notes: []string{fmt.Sprintf(
			"%s, %d CPUs, %s, medians of %d pairs; a bar to the right is better than etcd",
			r.Began.Format(time.RFC1123), r.CPUs, r.Go, r.Pairs)},
	}
	table := chart.Table{Head: []string{"cell", "metric", "sluice", "etcd", "ratio", "from", "to"}}
	var family chart.Ratios
	for _, c := range r.Cells {
		if nameOf(c.Family) != family.Title {
			report.Panels = appendRatios(report.Panels, family)
			family = chart.Ratios{Title: nameOf(c.Family), Unit: c.Title}
		}
		for _, m := range c.drawn() {
			ratio, ok := c.ratio(m)
			if !ok {
				continue
			}
			better := advantage(m, ratio)
			bar := chart.Ratio{
				Name: c.Cell + " " + string(m), Value: better.Median, Low: better.Low, High: better.High,
			}
			family.Bars = append(family.Bars, bar)
			ours, _ := values(c.Sluice, m)
			theirs, _ := values(c.Etcd, m)
			table.Rows = append(table.Rows, []string{
				c.name(), string(m), number(stats.Median(ours)), number(stats.Median(theirs)),
				number(ratio.Median), number(ratio.Low), number(ratio.High),
			})
		}
	}
	report.Panels = appendRatios(report.Panels, family)
	report.Tables = []chart.Table{table}
	return report
}

// drawn returns the metrics of a cell that a drawing has.
func (c CellResult) drawn() []workload.Metric {
	if len(c.Main) == 0 {
		return []workload.Metric{workload.Rate, workload.CPU}
	}
	return c.Main
}

func appendRatios(panels []chart.Panel, r chart.Ratios) []chart.Panel {
	if len(r.Bars) == 0 {
		return panels
	}
	return append(panels, r)
}
