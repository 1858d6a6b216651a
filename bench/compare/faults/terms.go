package faults

import (
	"sync"
	"time"
)

// terms records when a client first saw each Raft term in the response to a put.
type terms struct {
	mu     sync.Mutex // guards all fields
	latest uint64
	seen   []time.Time // of each term after the first
}

func (t *terms) observe(term uint64, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if term > t.latest && t.latest > 0 {
		t.seen = append(t.seen, now)
	}
	t.latest = max(t.latest, term)
}

// during returns how long after the fault's start each new term was seen, until the fault's end.
func (t *terms) during(w window) (after []time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, at := range t.seen {
		if at.After(w.start) && at.Before(w.repaired) {
			after = append(after, at.Sub(w.start))
		}
	}
	return after
}
