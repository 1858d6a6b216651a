package watch

import (
	"math"
	"sync/atomic"
)

const (
	// shareDivisor gives the part of the free budget that one stream may hold.
	shareDivisor = 4
	// chunksPerShare is how many chunks of a scan fit into a stream's share.
	chunksPerShare = 2
	// shareBytesMin keeps scans large enough to be worth their fixed cost.
	shareBytesMin = 128 << 10
	// overdraftFactor times the budget may be unsent before all scans wait. Those of slow readers wait halfway there.
	overdraftFactor = 2
	// promptTicks is the time in which a stream must send the result of a scan, or else it is a slow reader.
	promptTicks = 2
	// scannedTicks is how long the unsent result of a scan can delay other scans: about five seconds. A client that has
	// stopped reading must not block the others for good.
	scannedTicks = 50
)

// budget bounds the unsent events of all streams together, in two steps.
//
// First, a stream takes more events only while it holds less than its share, which is a fraction of the free budget.
// This is the dynamic threshold of shared-memory switches. Slow streams get shorter queues as their number grows, and
// nobody waits for them.
//
// That is not enough for very many streams or large revisions, because every stream gets a minimum share and whole
// revisions. So scans also wait while too many of their recent results are unsent.
type budget struct {
	bytesMax int64        // fixed; 0 is no limit
	used     atomic.Int64 // the sum of outbox.held; written by the stage and the senders
}

// share returns the bytes that a stream may hold and still take more.
func (b *budget) share() int64 {
	if b.bytesMax == 0 {
		return math.MaxInt64
	}
	return max((b.bytesMax-b.used.Load())/shareDivisor, min(shareBytesMin, b.bytesMax))
}

// overdrawn reports whether scans may be waiting.
func (b *budget) overdrawn() bool { return b.bytesMax > 0 && b.used.Load() > b.bytesMax }

// lastScan describes the last scan that gave events to a stream.
type lastScan struct {
	ticks   int   // since then, below scannedTicks
	streams int64 // that share those events
}

// scansWait reports whose scans must wait for the unsent results of recent ones. Slow readers wait first, which leaves
// room for the streams that keep up.
func (c *core) scansWait() (slowReaders, all bool) {
	if !c.budget.overdrawn() {
		return false, false
	}
	var held int64
	for st, last := range c.scannedFor {
		held += st.out.unsent() / last.streams
	}
	return 2*held > (1+overdraftFactor)*c.budget.bytesMax, held > overdraftFactor*c.budget.bytesMax
}

// noteScan records that the members of a cohort get its events.
func (c *core) noteScan(co *cohort) {
	if c.budget.bytesMax == 0 || co.found.total == 0 {
		return
	}
	streams := make(map[*Stream]struct{})
	for _, w := range co.members {
		streams[w.st] = struct{}{}
	}
	for st := range streams {
		c.scannedFor[st] = lastScan{streams: int64(len(streams))}
	}
}

// ageScans finds the slow readers, and forgets scans that are scannedTicks old. It is called once per tick.
func (c *core) ageScans() {
	for st, last := range c.scannedFor {
		last.ticks++
		c.scannedFor[st] = last
		switch last.ticks {
		case promptTicks:
			st.slowReader = st.out.unsent() > 0
		case scannedTicks:
			delete(c.scannedFor, st)
		}
	}
}

// chunk returns the size of the next catch-up responses.
func (c *core) chunk() int {
	return int(min(int64(c.chunkBytes), c.budget.share()/chunksPerShare+1))
}

// pushResponse pushes c.items, which hold the events of r. Consecutive watchers of one stream pay for them once.
func (c *core) pushResponse(st *Stream, r *response) bool {
	if r.paidBy != st {
		c.items[len(c.items)-1].cost = int64(r.bytes) // the last fragment keeps the events of all others alive
	}
	if !c.push(st, c.items) {
		return false
	}
	r.paidBy = st
	return true
}
