package latency

import (
	"math"

	"sluice/bench/compare"
	"sluice/bench/stats"
)

// slice is a few seconds of load on one server.
type slice struct {
	latency       *stats.Histogram
	failed        int  // puts
	saturated     bool // the server did not keep up
	stolenPercent float64
}

// series is the slices of one server at one rate, one for each round.
type series []slice

// saturated reports whether the server fell behind in most slices. One stall at the end of a slice looks the same, so
// a single slice is not enough.
func (s series) saturated() bool { return s.behind() > 1 && 2*s.behind() > len(s) }

func (s series) behind() (behind int) {
	for _, one := range s {
		if one.saturated {
			behind++
		}
	}
	return behind
}

func (s series) stolenPercent() (mean float64) {
	for _, one := range s {
		mean += one.stolenPercent / float64(len(s))
	}
	return mean
}

// quantile returns a quantile of all requests in milliseconds, or NaN if there are none or the server is saturated.
func (s series) quantile(q float64) float64 {
	if len(s) == 0 || s.saturated() {
		return math.NaN()
	}
	var all stats.Histogram
	for _, one := range s {
		all.Add(one.latency)
	}
	return float64(all.Quantile(q)) / 1e6
}

func (s series) latencies() (all []*stats.Histogram) {
	for _, one := range s {
		all = append(all, one.latency)
	}
	return all
}

// tailRatio formats the ratio of the p99, or a dash if either server has none.
func tailRatio(over, under series) string {
	if math.IsNaN(over.quantile(0.99) / under.quantile(0.99)) {
		return "-"
	}
	return compare.TailRatio(over.latencies(), under.latencies())
}
