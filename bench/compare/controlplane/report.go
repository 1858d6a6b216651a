package controlplane

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"sluice/bench/compare"
	"sluice/bench/report/term"
	"sluice/bench/stats"
)

// tolerance is how far the workload's ratios may be from the control plane's, as a fraction of the latter.
const tolerance = 0.15

// comparison holds the pairs of runs of one load.
type comparison struct{ sluice, etcd []result }

// pace returns the median number of requests in a run, and their median rate.
func (c comparison) pace() (requests int, rate float64) {
	all := slices.Concat(c.sluice, c.etcd)
	return int(stats.Median(stats.Column(all, func(r result) float64 { return r.requests }))),
		stats.Median(stats.Column(all, result.rate))
}

func startTable(out *term.Writer) func(cells ...string) {
	return out.Stream(term.Table{Keys: 2, Head: []string{
		"load", "server", "seconds", "requests", "requests/s", "revisions", "CPU, s", "peak, MiB", "anonymous, MiB",
	}}, 13, 6, 7, 8, 10, 9, 7, 9, 14)
}

func (r result) cells(load, server string) []string {
	return []string{
		load, server, fmt.Sprintf("%.1f", r.elapsed.Seconds()), fmt.Sprintf("%.0f", r.requests),
		fmt.Sprintf("%.0f", r.rate()), fmt.Sprint(r.revisions), fmt.Sprintf("%.2f", r.cpu.Seconds()),
		fmt.Sprint(r.peak >> 20), fmt.Sprint(r.anonymous >> 20),
	}
}

// report prints the medians and ratios. It returns an error if the workload does not predict a ratio.
func report(out *term.Writer, actual, predicted comparison) error {
	var missed error
	for _, m := range []struct {
		name  string
		value func(result) float64
	}{
		{"CPU per request, µs", func(r result) float64 { return float64(r.cpu.Microseconds()) / r.requests }},
		{"peak memory, MiB", func(r result) float64 { return float64(r.peak) / (1 << 20) }},
	} {
		t := term.Table{Head: []string{m.name, "Sluice", "etcd", "ratio"}, Keys: 1}
		row := func(name string, c comparison) float64 {
			sluice, etcd := stats.Column(c.sluice, m.value), stats.Column(c.etcd, m.value)
			ratio := stats.PairedRatio(sluice, etcd).Median
			t.Rows = append(t.Rows, []string{
				name, compare.Number(stats.Median(sluice)), compare.Number(stats.Median(etcd)), fmt.Sprintf("%.2f", ratio),
			})
			return ratio
		}
		want := row(planeName, actual)
		deviation := row(workloadName, predicted)/want - 1
		out.Linef("")
		out.Table(t)
		out.Linef("The workload's ratio differs by %+.0f %%.", 100*deviation)
		if !(math.Abs(deviation) <= tolerance) {
			missed = errors.Join(missed, fmt.Errorf("%s: the workload does not predict the ratio within %.0f %%",
				m.name, 100*tolerance))
		}
	}
	return errors.Join(out.Err(), missed)
}
