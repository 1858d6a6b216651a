package large

import (
	"cmp"
	"fmt"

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

// median returns the medians of a server's runs at the i-th rate, with the most that was stolen from one of them.
func (c curves) median(server string, i int) (p point) {
	p.p50 = stats.Median(scenario.Column(c[server], func(run []point) float64 { return run[i].p50 }))
	p.p99 = stats.Median(scenario.Column(c[server], func(run []point) float64 { return run[i].p99 }))
	for _, run := range c[server] {
		p.stolenPercent = max(p.stolenPercent, run[i].stolenPercent)
	}
	return p
}

func (c curves) table(rates []int) term.Table {
	t := term.Table{Keys: 1, Head: []string{"puts/s", "Sluice", "etcd", "traced", "over etcd", "stolen %"}}
	for i, rate := range rates {
		row, stolen := []string{fmt.Sprint(rate)}, 0.0
		keptUp := map[string]point{}
		for _, server := range curveOrder {
			cell := "-"
			if c[server] != nil {
				p := c.median(server, i)
				if cell, stolen = "saturated", max(stolen, p.stolenPercent); !p.saturated() {
					cell, keptUp[server] = number(p.p50)+" / "+number(p.p99), p
				}
			}
			row = append(row, cell)
		}
		ratio := "-"
		if sluice, etcd := keptUp["Sluice"], keptUp["etcd"]; sluice.p50 > 0 && etcd.p50 > 0 {
			ratio = fmt.Sprintf("%.2f / %.2f", sluice.p50/etcd.p50, sluice.p99/etcd.p99)
		}
		t.Rows = append(t.Rows, append(row, ratio, fmt.Sprintf("%.1f", stolen)))
	}
	return t
}

func (c curves) chart(l latencyLoad) chart.Report {
	panel := func(title string, of func(point) float64) chart.Panel {
		lines := chart.Lines{
			Title: l.String() + ": " + title, Unit: "ms", XTitle: "Puts a second. A line ends where its server saturates.",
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
