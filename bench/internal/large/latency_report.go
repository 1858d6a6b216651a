package large

import (
	"cmp"
	"fmt"
	"math"

	"sluice/bench/chart"
	"sluice/bench/internal/scenario"
	"sluice/bench/internal/term"
	"sluice/bench/stats"
)

// curves holds the points of a latency comparison by server, run and rate.
type curves map[string][][]point

var (
	curveOrder  = []string{"Sluice", "etcd", "traced"}
	curveLabels = map[string]string{"traced": "Sluice, every request traced"}
)

func (l latencyLoad) String() string {
	if l.watchers > 0 {
		return fmt.Sprintf("Event delay with %s on %s", term.Count(l.watchers, "watcher"), term.Count(l.members, "member"))
	}
	return "Put latency on " + term.Count(l.members, "member")
}

// median returns the medians of a server's undisturbed runs at the i-th rate. They are NaN if there is none.
func (c curves) median(server string, i int) point {
	var runs []point
	for _, run := range c[server] {
		if !run[i].disturbed() {
			runs = append(runs, run[i])
		}
	}
	return point{
		p50: stats.Median(scenario.Column(runs, func(p point) float64 { return p.p50 })),
		p99: stats.Median(scenario.Column(runs, func(p point) float64 { return p.p99 })),
	}
}

func (c curves) table(rates []int) term.Table {
	t := term.Table{Keys: 1, Head: []string{"puts/s", "Sluice", "etcd", "traced", "over etcd"}}
	for i, rate := range rates {
		row := []string{fmt.Sprint(rate)}
		keptUp := map[string]point{}
		for _, server := range curveOrder {
			switch p := c.median(server, i); {
			case c[server] == nil:
				row = append(row, "-")
			case math.IsNaN(p.p50):
				row = append(row, "disturbed")
			case p.saturated():
				row = append(row, "saturated")
			default:
				row, keptUp[server] = append(row, number(p.p50)+" / "+number(p.p99)), p
			}
		}
		ratio := "-"
		if sluice, etcd := keptUp["Sluice"], keptUp["etcd"]; sluice.p50 > 0 && etcd.p50 > 0 {
			ratio = fmt.Sprintf("%.2f / %.2f", sluice.p50/etcd.p50, sluice.p99/etcd.p99)
		}
		t.Rows = append(t.Rows, append(row, ratio))
	}
	return t
}

func (c curves) chart(l latencyLoad) chart.Report {
	panel := func(title string, of func(point) float64) chart.Panel {
		lines := chart.Lines{
			Title: l.String() + ": " + title, Unit: "ms",
			XTitle: "Puts a second. A line ends where its server falls behind or drops traces.",
		}
		for _, rate := range l.rates {
			lines.X = append(lines.X, fmt.Sprint(rate))
		}
		for _, server := range curveOrder {
			if c[server] == nil {
				continue
			}
			series := chart.Series{Name: cmp.Or(curveLabels[server], server)}
			for i := range l.rates {
				series.Y = append(series.Y, of(c.median(server, i)))
			}
			lines.Series = append(lines.Series, series)
		}
		return lines
	}
	return chart.Report{Title: l.String(), Panels: []chart.Panel{
		panel("median", func(p point) float64 { return p.p50 }), panel("p99", func(p point) float64 { return p.p99 }),
	}}
}
