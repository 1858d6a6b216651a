package statuspage

import (
	"cmp"
	"slices"

	"sluice/internal/steps"
	"sluice/server/diagnosis/advice"
	"sluice/tracing/metrics"
)

// lockMethods are those of the Lock and Election services. They have no steps, and may wait for another client.
var lockMethods = []string{"Lock", "Unlock", "Campaign", "Proclaim", "Leader", "Resign"}

// loadOf adds up the unary calls since the member's start, and returns their histogram too.
func loadOf(requests []metrics.RequestReading, times []steps.Time) (steps.Load, buckets) {
	load, counts := steps.Load{Steps: times}, make(buckets, metrics.Buckets)
	for _, r := range requests {
		if slices.Contains(lockMethods, r.Method) {
			continue
		}
		load.Seconds += r.Took.Sum.Seconds()
		for i, n := range r.Took.Counts {
			counts[i] += n
		}
	}
	load.Count = float64(counts.total())
	return load, counts
}

// meanRequest covers the members whose figures are current.
func (c *Cluster) meanRequest() *steps.Request {
	loads := map[string]steps.Load{}
	for _, m := range c.Members {
		if m.Reach == Live && m.Figures != nil && m.Figures.Load != nil {
			loads[cmp.Or(m.Name, m.ID)] = *m.Figures.Load
		}
	}
	return steps.Mean(loads)
}

// headline is the first sentence of the advice if that has found anything, and otherwise that of the summary.
func (c *Cluster) headline() string {
	if len(c.Findings) > 0 {
		return ""
	}
	if !advice.AllClear(*c.Advice) {
		return c.Advice.Headline
	}
	return advice.FirstSentence(c.Summary)
}
