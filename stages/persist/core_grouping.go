package persist

import (
	"math"
	"time"
)

const (
	// groupEntries is the size of batch that is worth waiting for. One sync of so many also shows a crowd of writers.
	groupEntries = 4
	// crowdMemory is how long that evidence holds.
	crowdMemory = 10 * time.Second
	// A batch waits for at most groupWaitMax, and for at most groupWaitSyncs times the last sync.
	groupWaitMax, groupWaitSyncs = 5 * time.Millisecond, 16
	// The rate of entries is measured over ratePeriod, and again after rateMemory at the latest.
	ratePeriod, rateMemory = 500 * time.Millisecond, time.Minute
	// rateTolerance is the share of a period's entries by which their number may change while batches wait.
	rateTolerance = 1.0 / 8
)

// grouping decides whether a small batch waits for more entries. Every sync writes the log's last page and often the
// file's metadata again, so on a disk that keeps up with each entry, groups save most of the log's operations and half
// of its bytes.
//
// Waiting must not cost throughput. Writes that come at their own pace keep their rate, but a client that waits for
// each response slows down. So batches wait only after two periods have shown the same rate without waiting, and only
// while that rate holds: a lower one shows such clients, and a higher one may be a new one. After a lower rate, waiting
// is tried less and less often. Fewer writers than a group never wait.
type grouping struct {
	crowded    bool
	crowdedAt  int64         // in nanoseconds
	took       time.Duration // by the last sync
	rate       float64       // entries a second in the last period without waiting
	measuredAt int64
	steady     bool // the last period confirmed the rate
	period     groupPeriod
	backoff    // in periods
}

// groupPeriod is the current measurement of the rate.
type groupPeriod struct {
	began   int64
	entries int
	waited  bool
}

// synced records a sync of so many entries that has ended now.
func (g *grouping) synced(entries int, took time.Duration, now int64) {
	g.period.entries += entries
	if !g.crowded {
		g.period = groupPeriod{began: now}
	}
	if g.took = took; entries >= groupEntries {
		g.crowded, g.crowdedAt = true, now
	}
	elapsed := time.Duration(now - g.period.began)
	surplus := float64(g.period.entries) - g.rate*elapsed.Seconds()
	steady := math.Abs(surplus) <= rateTolerance*g.rate*ratePeriod.Seconds()
	switch {
	case elapsed < ratePeriod && (steady || !g.period.waited):
		return
	case !g.period.waited:
		g.rate, g.measuredAt, g.skip = float64(g.period.entries)/elapsed.Seconds(), now, max(g.skip-1, 0)
	case steady || surplus < 0:
		g.record(steady)
	}
	g.steady, g.period = steady && time.Duration(now-g.measuredAt) < rateMemory, groupPeriod{began: now}
}

// wait returns how long a batch of so many entries should wait to become a group, which is at most limit.
func (g *grouping) wait(entries int, now int64, limit time.Duration) time.Duration {
	wait := min(limit, groupWaitMax, groupWaitSyncs*g.took)
	small := entries > 0 && entries < groupEntries
	likely := g.rate*wait.Seconds() >= groupEntries-1 && time.Duration(now-g.crowdedAt) < crowdMemory
	if !small || !likely || !g.steady || g.skip > 0 {
		return 0
	}
	g.period.waited = true
	return wait
}
