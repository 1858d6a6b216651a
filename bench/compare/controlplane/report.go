package controlplane

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"sluice/bench/stats"
)

// tolerance is how far the workload's ratios may be from the control plane's, as a fraction of the latter.
const tolerance = 0.15

// comparison holds the pairs of runs of one load.
type comparison struct{ sluice, etcd []result }

func column(results []result, value func(result) float64) (values []float64) {
	for _, r := range results {
		values = append(values, value(r))
	}
	return values
}

// pace returns the median number of requests in a run, and their median rate.
func (c comparison) pace() (requests int, rate float64) {
	all := slices.Concat(c.sluice, c.etcd)
	return int(stats.Median(column(all, func(r result) float64 { return r.requests }))),
		stats.Median(column(all, result.rate))
}

func printHead() {
	fmt.Printf("%-14s %-7s %8s %9s %11s %10s %7s %10s %15s\n", "load", "server", "seconds", "requests", "requests/s",
		"revisions", "CPU, s", "peak, MiB", "anonymous, MiB")
}

func printRun(load, server string, r result) {
	fmt.Printf("%-14s %-7s %8.1f %9.0f %11.0f %10d %7.2f %10d %15d\n", load, server, r.elapsed.Seconds(), r.requests,
		r.rate(), r.revisions, r.cpu.Seconds(), r.peak>>20, r.anonymous>>20)
}

// report prints the medians and ratios. It returns an error if the workload does not predict a ratio.
func report(w io.Writer, actual, predicted comparison) error {
	var text strings.Builder
	var missed error
	for _, m := range []struct {
		name  string
		value func(result) float64
	}{
		{"CPU per request, µs", func(r result) float64 { return float64(r.cpu.Microseconds()) / r.requests }},
		{"peak memory, MiB", func(r result) float64 { return float64(r.peak) / (1 << 20) }},
	} {
		fmt.Fprintf(&text, "\n%-20s %7s %7s %6s\n", m.name, "Sluice", "etcd", "ratio")
		row := func(name string, c comparison) float64 {
			sluice, etcd := column(c.sluice, m.value), column(c.etcd, m.value)
			ratio := stats.PairedRatio(sluice, etcd).Median
			fmt.Fprintf(&text, "  %-18s %7.0f %7.0f %6.2f\n", name, stats.Median(sluice), stats.Median(etcd), ratio)
			return ratio
		}
		want := row(planeName, actual)
		deviation := row(workloadName, predicted)/want - 1
		fmt.Fprintf(&text, "  the workload's ratio differs by %+.0f %%\n", 100*deviation)
		if !(math.Abs(deviation) <= tolerance) {
			missed = errors.Join(missed, fmt.Errorf("%s: the workload does not predict the ratio within %.0f %%",
				m.name, 100*tolerance))
		}
	}
	_, err := io.WriteString(w, text.String())
	return errors.Join(err, missed)
}
