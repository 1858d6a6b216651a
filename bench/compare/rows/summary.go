package rows

import (
	"fmt"
	"math"
	"slices"
	"time"

	"sluice/bench/compare"
	"sluice/bench/report/chart"
	"sluice/bench/report/saved"
	"sluice/bench/report/term"
	"sluice/bench/stats"
)

// stolenPercentMax is the steal time above which tail latencies may be the hypervisor's.
const stolenPercentMax = 1

// measured is a cell that has run without a failure.
type measured struct {
	compare.Result
	cell cell
}

// column is a main result. A cell reports the first of the figures that it has.
type column struct {
	title   string
	figures []string
}

var columns = []column{
	{"throughput", []string{Rate}}, {"p50 latency", []string{P50}}, {"p99 latency", []string{P99}},
	{"CPU per op", []string{CPU}}, {"peak memory", []string{Peak, Resident}}, {"duration", []string{Wall}},
}

// shown returns the main results, the further figures, and those that the cell is about.
func (c cell) shown(further ...string) (names []string) {
	for _, name := range slices.Concat([]string{Rate, P50, P99, CPU, Peak, Resident, Wall}, further, c.main) {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// advantage returns a figure's ratio, so that a value above 1 is better than etcd.
func (m measured) advantage(name string) stats.Ratio {
	if name == Rate {
		return m.Ratio(name, compare.Sluice, compare.Etcd)
	}
	return m.Ratio(name, compare.Etcd, compare.Sluice)
}

// meanAdvantage formats the geometric mean of the cells' ratios. It is in parentheses if its interval includes 1.
func (col column) meanAdvantage(results []measured) string {
	var n, median, low, high float64 // sums of logarithms
	for _, m := range results {
		for _, name := range col.figures {
			if r := m.advantage(name); r.Median > 0 {
				n, median, low, high = n+1, median+math.Log(r.Median), low+math.Log(r.Low), high+math.Log(r.High)
				break
			}
		}
	}
	text := term.Ratio(stats.Ratio{Median: math.Exp(median / n), Low: math.NaN()})
	if n == 0 || low > 0 || high < 0 {
		return text
	}
	return "(" + text + ")"
}

// byWorkload splits the results, and leaves out the workloads that have none.
func byWorkload(results []measured) (groups [][]measured) {
	for i, m := range results {
		if i == 0 || m.cell.workload != results[i-1].cell.workload {
			groups = append(groups, nil)
		}
		groups[len(groups)-1] = append(groups[len(groups)-1], m)
	}
	return groups
}

// printSummary ends a comparison with one line for each workload. It prints nothing if etcd was not measured.
func printSummary(w *term.Writer, results []measured) {
	shown := slices.DeleteFunc(slices.Clone(columns), func(col column) bool { return col.meanAdvantage(results) == "-" })
	if len(shown) == 0 {
		return
	}
	t := term.Table{Head: []string{"workload", "cases"}, Keys: 1}
	for _, col := range shown {
		t.Head = append(t.Head, col.title)
	}
	for _, group := range byWorkload(results) {
		line := []string{group[0].cell.workload, fmt.Sprint(len(group))}
		for _, col := range shown {
			line = append(line, col.meanAdvantage(group))
		}
		t.Rows = append(t.Rows, line)
	}
	var steals []float64
	for _, m := range results {
		steals = slices.Concat(steals, m.Values(compare.Sluice, Stolen), m.Values(compare.Etcd, Stolen))
	}
	if stolen := stats.Median(steals); stolen >= stolenPercentMax {
		w.Linef("\nWarning: the hypervisor took %.1f %% of the CPU time, so the p99 latencies may be its own.", stolen)
	}
	w.Linef("\nHow many times better Sluice is than etcd, as a geometric mean over each workload's cases. Below 1, " +
		"etcd is better. Ratios in parentheses are within the noise. --details shows more.\n")
	w.Table(t)
}

// drawing shows each cell's main figures, always so that more is better.
func drawing(head compare.Results, pairs int, results []measured) chart.Report {
	report := chart.Report{Title: "Sluice compared with etcd", Notes: []string{fmt.Sprintf(
		"%s, %d CPUs, %s, medians of %d pairs; a bar to the right is better than etcd",
		head.Began.Format(time.RFC1123), head.CPUs, head.Go, pairs)}}
	for _, group := range byWorkload(results) {
		w := workloads[findWorkload(group[0].cell.workload)]
		panel := chart.Ratios{Title: w.name, Unit: w.summary}
		for _, m := range group {
			if m.Figures = m.cell.main; m.Figures == nil {
				m.Figures = []string{Rate, CPU}
			}
			for _, name := range m.Figures {
				if r := m.advantage(name); r.Median > 0 {
					bar := chart.Ratio{Name: m.Name[len(w.name+": "):] + " " + name, Value: r.Median, Low: r.Low, High: r.High}
					if math.IsNaN(r.Low) {
						bar.Low, bar.High = r.Median, r.Median
					}
					panel.Bars = append(panel.Bars, bar)
				}
			}
			t := m.Table()
			t.Head[0] = m.Name
			report.Tables = append(report.Tables, chart.Table{Head: t.Head, Rows: t.Rows})
		}
		if panel.Bars != nil {
			report.Panels = append(report.Panels, panel)
		}
	}
	return report
}

// earlier is a file of --json. Older files have Cells in place of Runs.
type earlier struct {
	compare.Results
	Cells []struct {
		Family, Cell string
		Sluice, Etcd []map[string]float64
	}
}

// readEarlier returns nil for an empty path.
func readEarlier(path string) (*compare.Results, error) {
	file, err := saved.Read[earlier](path)
	if file == nil {
		return nil, err
	}
	for _, c := range file.Cells {
		i := findWorkload(c.Family)
		if i < 0 {
			continue
		}
		for server, samples := range map[string][]map[string]float64{compare.Sluice: c.Sluice, compare.Etcd: c.Etcd} {
			for _, sample := range samples {
				run := compare.Run{Row: workloads[i].name + ": " + c.Cell, Server: server}
				for name, value := range sample {
					run.Figures = append(run.Figures, compare.Figure{Name: name, Value: value})
				}
				file.Runs = append(file.Runs, run)
			}
		}
	}
	return &file.Results, nil
}

// printAgainst shows, for each cell that both results have, how Sluice's own values and the ratios have moved.
func printAgainst(w *term.Writer, before *compare.Results, load string, results []measured) {
	w.Linef("\nAgainst %s", before.Began.Format("2006-01-02 15:04"))
	if before.Load != load {
		w.Linef("The two runs may have used different settings. Cases of different sizes are left out.")
	}
	for _, now := range results {
		old := compare.Result{
			Runs: slices.DeleteFunc(slices.Clone(before.Runs), func(r compare.Run) bool { return r.Row != now.Name }),
		}
		t := term.Table{Head: []string{"metric", "before", "now", "change", "ratio before", "ratio now"}, Keys: 1}
		for _, name := range now.cell.shown(Allocs) {
			if was, is := old.Value(compare.Sluice, name), now.Value(compare.Sluice, name); !math.IsNaN(was + is) {
				t.Rows = append(t.Rows, []string{
					name, compare.Number(was), compare.Number(is), term.Change(was, is),
					term.Ratio(old.Ratio(name, compare.Sluice, compare.Etcd)),
					term.Ratio(now.Ratio(name, compare.Sluice, compare.Etcd)),
				})
			}
		}
		if t.Rows != nil {
			w.Linef("\n%s", now.Name)
			w.Table(t)
		}
	}
}
