package persist

import (
	"math"
	"time"
)

const (
	// groupEntries is the size of a group. One sync of so many entries also shows a crowd of writers.
	groupEntries = 4
	// crowdMemory is how long that evidence holds.
	crowdMemory = 10 * time.Second
	// A batch waits for at most groupWaitMax, and for at most groupWaitSyncs times the last sync.
	groupWaitMax, groupWaitSyncs = 5 * time.Millisecond, 16
	// The rate of entries is measured over ratePeriod, and again at every multiple of rateEntries in the log.
	ratePeriod, rateEntries = 500 * time.Millisecond, 1 << 15
	// rateTolerance is how far the rate may change before waiting stops.
	rateTolerance = 1.0 / 8
)

// grouping decides whether a small batch waits for the rest of its group. Every sync writes the log's last page and
// often the file's metadata again, so on a disk that keeps up with each entry, groups save most of the log's operations
// and much of its bytes. Groups begin and measurements restart at fixed indexes, so that members wait together.
//
// Writes that come at their own pace keep their rate, but a client that waits for each response slows down. So batches
// wait only soon after a crowd, once two periods without waiting have shown the same rate, and while that rate holds: a
// lower one shows such clients, and a higher one may be a new one. Waiting is tried less and less often if it lowers
// the rate, or if most waits do not pay.
type grouping struct {
	crowded   bool
	crowdedAt int64         // in nanoseconds
	took      time.Duration // by the last sync
	last      uint64        // index in that sync
	rate      float64       // entries a second in the last period without waiting
	steady    bool          // the last period confirmed the rate
	period    groupPeriod
	backoff   // in periods
}

// groupPeriod is the current measurement of the rate.
type groupPeriod struct {
	began                  int64
	entries, waits, unpaid int
}

// groupFrom returns the number of entries from first to the end of its group.
func groupFrom(first uint64) int { return groupEntries - int((first-1)%groupEntries) }

// synced records a sync of so many entries up to last, which has ended now.
func (g *grouping) synced(entries int, last uint64, took time.Duration, now int64) {
	p := &g.period
	p.entries += entries
	if !g.crowded || last/rateEntries != g.last/rateEntries {
		g.steady, *p = false, groupPeriod{began: now}
	}
	if g.last, g.took = last, took; entries >= groupEntries {
		g.crowded, g.crowdedAt = true, now
	}
	elapsed := time.Duration(now - p.began)
	surplus := float64(p.entries) - g.rate*elapsed.Seconds()
	steady := math.Abs(surplus) <= rateTolerance*g.rate*ratePeriod.Seconds()
	switch {
	case elapsed < ratePeriod && (steady || p.waits == 0):
		return
	case p.waits == 0:
		g.rate, g.skip = float64(p.entries)/elapsed.Seconds(), max(g.skip-1, 0)
	case steady || surplus < 0:
		g.record(steady && 2*p.unpaid <= p.waits)
	}
	g.steady, *p = steady, groupPeriod{began: now}
}

// wait returns how long a batch may wait for the rest of its group, which is at most limit.
func (g *grouping) wait(now int64, limit time.Duration) time.Duration {
	wait := min(limit, groupWaitMax, groupWaitSyncs*g.took)
	likely := g.rate*wait.Seconds() >= groupEntries-1 && time.Duration(now-g.crowdedAt) < crowdMemory
	if !likely || !g.steady || g.skip > 0 {
		return 0
	}
	return wait
}

// waited records a wait. It has paid if the group came, and other members did not commit part of it meanwhile: reads on
// this member would then have waited too.
func (g *grouping) waited(paid bool) {
	g.period.waits++
	if !paid {
		g.period.unpaid++
	}
}
