package mailbox

import (
	"sync"
	"sync/atomic"
	"time"
)

// GateStats is a reading of a gate: a limit that can make work wait. All fields but Waiting only grow, and include
// the waits that are still in progress.
type GateStats struct {
	Waiting int           // items waiting now
	Held    uint64        // items that have had to wait
	Closed  time.Duration // time during which at least one item was waiting
	Wait    time.Duration // sum of the waits of all items
}

// Plus returns the sum of two readings, for a limit that applies in several places.
func (s GateStats) Plus(other GateStats) GateStats {
	return GateStats{s.Waiting + other.Waiting, s.Held + other.Held, s.Closed + other.Closed, s.Wait + other.Wait}
}

// gateMeter integrates the number of waiting items over time. Times are monotonic nanoseconds.
type gateMeter struct {
	stats GateStats
	since int64 // when stats was last brought up to date

	observer *func(closed bool) // may be nil or point to nil; a pointer keeps Gate comparable
}

func (g *gateMeter) read(now int64) GateStats {
	s := g.stats
	if s.Waiting > 0 {
		elapsed := time.Duration(now - g.since)
		s.Closed += elapsed
		s.Wait += elapsed * time.Duration(s.Waiting)
	}
	return s
}

func (g *gateMeter) set(waiting int, now int64) {
	if g.observer != nil && *g.observer != nil && (waiting > 0) != (g.stats.Waiting > 0) {
		(*g.observer)(waiting > 0)
	}
	g.stats, g.since = g.read(now), now
	g.stats.Held += uint64(max(waiting-g.stats.Waiting, 0))
	g.stats.Waiting = waiting
}

func (g *gateMeter) add(delta int, now int64) { g.set(g.stats.Waiting+delta, now) }

// Gate measures the waits at a limit outside a mailbox. The zero value is ready to use, by any goroutine.
type Gate struct {
	waiting atomic.Int64 // copy of the meter's count, written under mu, so that Set can skip the lock

	mu     sync.Mutex // guards the fields below
	origin time.Time
	meter  gateMeter
}

// Set records how many items are waiting now. If the number is unchanged it costs one atomic load.
func (g *Gate) Set(waiting int) {
	if g.waiting.Load() == int64(waiting) {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.meter.set(waiting, g.now())
	g.waiting.Store(int64(waiting))
}

// Add records that delta more items are waiting, or fewer if it is negative.
func (g *Gate) Add(delta int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.meter.add(delta, g.now())
	g.waiting.Add(int64(delta))
}

// Observe has fn called when the first item begins to wait, and when the last one stops. fn runs under the gate's lock
// and must not block. It may be nil.
func (g *Gate) Observe(fn func(closed bool)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.meter.observer = &fn
}

// ObserveGates is Gate.Observe for the three limits of a mailbox.
func (m *Mailbox[T]) ObserveGates(capacity, bytesMax, batchMax func(closed bool)) {
	m.queue.observeGates(capacity, bytesMax, batchMax)
}

// Stats reads the meter.
func (g *Gate) Stats() GateStats {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.meter.read(g.now())
}

func (g *Gate) now() int64 {
	if g.origin.IsZero() {
		g.origin = time.Now()
	}
	return int64(time.Since(g.origin))
}
