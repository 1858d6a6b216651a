package loop

import (
	"cmp"
	"sync"
	"time"

	"sluice/bench/stats"
)

// Outcome is a call that has ended.
type Outcome struct {
	Call
	Ended time.Time
	Err   error
}

// Latency returns the time from when the call was due until its response or its failure.
func (o Outcome) Latency() time.Duration { return o.Ended.Sub(o.Due) }

// Tally counts outcomes. Add is safe for concurrent use; read the fields once it is no longer called.
type Tally struct {
	mu                sync.Mutex // guards the rest, which all clients write
	Succeeded, Failed int
	FirstErr          error
	Latency           stats.Histogram // of all calls
}

// Add counts an outcome.
func (t *Tally) Add(o Outcome) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.Latency.Record(o.Latency().Nanoseconds())
	if o.Err == nil {
		t.Succeeded++
		return
	}
	t.Failed++
	t.FirstErr = cmp.Or(t.FirstErr, o.Err)
}
