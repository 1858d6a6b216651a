package persist

import "time"

const (
	// A lone entry waits for a second one for at most pairingWaitMax, and for at most pairingSyncs times the last sync.
	pairingWaitMax, pairingSyncs = 3 * time.Millisecond, 16
	// crowdEntries in one sync show that at least as many writers are independent of each other.
	crowdEntries = 4
	// crowdMemory is how long that evidence holds.
	crowdMemory = 10 * time.Second
)

// pairing decides whether a lone entry waits for the next one. Every sync writes the log's last page again, so on a
// disk that keeps up with each entry, pairs save half of the log's operations and a quarter of its bytes.
//
// Only a crowd of writers is made to wait. With a few that each wait for their response, holding one back would take a
// large share of their throughput. If the next entry rarely comes in time, waiting is tried less and less often.
type pairing struct {
	crowded   bool
	crowdedAt int64         // in nanoseconds
	took      time.Duration // by the last sync
	backoff
}

// synced records a sync of so many entries that has ended now.
func (p *pairing) synced(entries int, took time.Duration, now int64) {
	if p.took = took; entries >= crowdEntries {
		p.crowded, p.crowdedAt = true, now
	}
}

// wait returns how long a batch of so many entries should wait for another, which is at most limit.
func (p *pairing) wait(entries int, now int64, limit time.Duration) time.Duration {
	if entries != 1 || !p.crowded || time.Duration(now-p.crowdedAt) >= crowdMemory {
		return 0
	}
	if p.skip > 0 {
		p.skip--
		return 0
	}
	return min(limit, pairingWaitMax, pairingSyncs*p.took)
}
