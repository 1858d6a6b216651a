package latency

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"sluice/bench/compare"
	"sluice/bench/report/chart"
	"sluice/bench/report/term"
)

// curves holds the results of a latency comparison by server and rate.
type curves map[string]map[int]series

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

func (c curves) table(rates []int) term.Table {
	t := term.Table{Keys: 1, Head: []string{"puts/s", "Sluice", "etcd", "traced", "over etcd"}}
	saturated := map[string]bool{}
	for _, rate := range rates {
		row := []string{fmt.Sprint(rate)}
		for _, server := range curveOrder {
			switch s := c[server][rate]; {
			case s.saturated() || saturated[server]:
				row, saturated[server] = append(row, "saturated"), true
			case len(s) == 0:
				row = append(row, "-")
			default:
				row = append(row, compare.Number(s.quantile(0.5))+" / "+compare.Number(s.quantile(0.99)))
			}
		}
		over := func(q float64) float64 { return c["Sluice"][rate].quantile(q) / c["etcd"][rate].quantile(q) }
		ratio := "-"
		if !math.IsNaN(over(0.5)) {
			ratio = fmt.Sprintf("%.2f / %.2f", over(0.5), over(0.99))
		}
		t.Rows = append(t.Rows, append(row, ratio))
	}
	return t
}

func (c curves) failed(server string) (n int) {
	for _, s := range c[server] {
		for _, one := range s {
			n += one.failed
		}
	}
	return n
}

func (c curves) tails(rates []int) term.Table {
	t := term.Table{Keys: 1, Head: []string{"puts/s", "Sluice / etcd", "traced / Sluice", "Sluice / control", "stolen"}}
	for _, rate := range rates {
		of := func(over, under string) string { return tailRatio(c[over][rate], c[under][rate]) }
		t.Rows = append(t.Rows, []string{
			fmt.Sprint(rate), of("Sluice", "etcd"), of("traced", "Sluice"), of("Sluice", "control"),
			fmt.Sprintf("%.1f %%", slices.Concat(c["Sluice"][rate], c["etcd"][rate]).stolenPercent()),
		})
	}
	return t
}

func (c curves) chart(l latencyLoad) chart.Report {
	panel := func(title string, q float64) chart.Panel {
		lines := chart.LogLines{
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
			for _, rate := range l.rates {
				series.Y = append(series.Y, c[server][rate].quantile(q))
			}
			lines.Series = append(lines.Series, series)
		}
		return lines
	}
	return chart.Report{Title: l.String(), Panels: []chart.Panel{panel("median", 0.5), panel("p99", 0.99)}}
}
