package stats

import (
	"math/rand/v2"
	"slices"
)

// IntervalRoundsMin is the fewest rounds for which TailRatio's interval holds. With fewer, it is too narrow.
const IntervalRoundsMin = 20

// TailRatio returns the ratio of two sides' p99 over all rounds, with its 95% bootstrap interval. It resamples whole
// rounds, because one stall delays many requests.
func TailRatio(over, under []*Histogram) (ratio, low, high float64) {
	const resamples = 1000
	of := func(pick func(i int) int) float64 {
		var a, b Histogram
		for i := range over {
			round := pick(i)
			a.Add(over[round])
			b.Add(under[round])
		}
		return float64(a.Quantile(0.99)) / float64(b.Quantile(0.99))
	}
	rng, ratios := rand.New(rand.NewPCG(1, 1)), make([]float64, resamples)
	for i := range ratios {
		ratios[i] = of(func(int) int { return rng.IntN(len(over)) })
	}
	slices.Sort(ratios)
	return of(func(i int) int { return i }), ratios[resamples/40], ratios[resamples-1-resamples/40]
}
