package sampling

import (
	"sync/atomic"
	"time"
)

// Rate is a rate limit with a burst of one second. An item that costs more than that passes as rarely as the rate
// requires. Times are monotonic nanoseconds. It is safe for concurrent use.
type Rate struct {
	PerSecond atomic.Int64 // 0 lets nothing pass
	due       atomic.Int64 // when everything that has passed would have passed at an even pace
}

// NewRate returns a limit whose whole burst is available.
func NewRate(perSecond, now int64) *Rate {
	r := &Rate{}
	r.PerSecond.Store(perSecond)
	r.due.Store(now - int64(time.Second))
	return r
}

// Take reports whether n units may pass.
func (r *Rate) Take(now, n int64) bool { return r.take(now, n, now) }

// Borrow is Take that may also use the next second's allowance. Callers of Take get what it leaves.
func (r *Rate) Borrow(now, n int64) bool { return r.take(now, n, now+int64(time.Second)) }

func (r *Rate) take(now, n, dueMax int64) bool {
	rate := r.PerSecond.Load()
	if rate <= 0 {
		return false
	}
	cost := n * int64(time.Second) / rate
	for {
		due := r.due.Load()
		next := max(due, now-max(int64(time.Second), cost)) + cost
		if next > dueMax {
			return false
		}
		if r.due.CompareAndSwap(due, next) {
			return true
		}
	}
}
