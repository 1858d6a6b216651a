// Package budget limits the diagnosis that a member does while tracing is off, so that explaining a shortage does not
// deepen it.
//
// Each Use may take a hundredth of the member's CPU limit and a hundredth of its link's time. It can save up for a
// burst. Work is charged when it is done, and the Use then rests to pay off its debt, for at most RestMax.
package budget

import (
	"sync"
	"sync/atomic"
	"time"
)

// Use is a kind of work. Each has its own account, so that frequent work cannot starve the rest.
type Use int

// The uses.
const (
	Examine Use = iota // giving verdicts to slow requests
	Survey             // giving verdicts to a sample of all requests
	Respond            // responding to the peers' queries for those two
	Sample             // reading the threads' counters from the kernel
	uses
)

const (
	// Parts is the inverse of a Use's share.
	Parts = 100
	// Burst is for how long a Use can save up.
	Burst = 20 * time.Second
	// RestMax bounds a rest, whatever the debt. After a longer one, the advice would report that the cause has ended.
	RestMax = 1500 * time.Millisecond
	// SlowTransfer is the duration of a query from which the burst is lost. A full link would take seconds to drain it.
	SlowTransfer = 20 * time.Millisecond
	// NarrowLinkBytesPerSecond is the least bandwidth that is assumed. A round trip can be long for other reasons.
	NarrowLinkBytesPerSecond = 1_000_000 / 8
)

// Cost is what some work has taken.
type Cost struct {
	CPU      time.Duration
	Bytes    int           // sent and received
	Transfer time.Duration // the time in which all those bytes crossed the link
}

// Budget holds a member's accounts. A nil Budget allows everything. Times are monotonic nanoseconds. It is safe for
// concurrent use.
type Budget struct {
	suspended atomic.Bool

	mu    sync.Mutex // guards all fields
	cores float64
	paid  [uses]int64 // when each account is or was at zero
}

// New returns a budget with the whole burst available.
func New(cores float64, now int64) *Budget {
	b := &Budget{cores: cores}
	for use := range b.paid {
		b.paid[use] = now - int64(Burst)
	}
	return b
}

// SetCores sets the CPU limit, which must be positive.
func (b *Budget) SetCores(cores float64) {
	if !b.Applies() {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.cores = cores
}

// Charge pays for work that has ended, by the resource of which it took the larger share.
func (b *Budget) Charge(use Use, c Cost, now int64) {
	if !b.Applies() {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	cpu := time.Duration(float64(c.CPU) / b.cores)
	link := min(c.Transfer, time.Duration(c.Bytes)*time.Second/NarrowLinkBytesPerSecond)
	burst := Burst
	if c.Transfer >= SlowTransfer {
		burst = RestMax
	}
	paid := max(b.paid[use], now-int64(burst)) + Parts*int64(max(cpu, link))
	b.paid[use] = min(paid, now+int64(RestMax))
}

// Pause makes a Use rest for at least d, because a peer is in debt.
func (b *Budget) Pause(use Use, d time.Duration, now int64) {
	if !b.Applies() || d <= 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.paid[use] = max(b.paid[use], now+int64(min(d, RestMax)))
}

// Rest returns how long a Use must wait, or 0 if it may work.
func (b *Budget) Rest(use Use, now int64) time.Duration { return max(-b.saved(use, now), 0) }

// Low reports whether a Use has spent its burst.
func (b *Budget) Low(use Use, now int64) bool { return b.saved(use, now) < RestMax }

func (b *Budget) saved(use Use, now int64) time.Duration {
	if !b.Applies() {
		return Burst
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return time.Duration(now - b.paid[use])
}

// Suspend makes the budget permit everything, as a nil one does, or ends that.
func (b *Budget) Suspend(suspended bool) { b.suspended.Store(suspended) }

// Applies reports whether the budget limits anything.
func (b *Budget) Applies() bool { return b != nil && !b.suspended.Load() }
