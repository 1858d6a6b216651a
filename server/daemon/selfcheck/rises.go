package selfcheck

import (
	"sync"
	"time"
)

// Recent is how long a rise of a counter is remembered.
const Recent = time.Minute

// Rises remembers when counters rose. The zero value is ready for use, also by several goroutines.
type Rises struct {
	mu       sync.Mutex // guards counters
	counters map[string]counter
}

type counter struct {
	value float64
	rose  time.Time
}

// Observe takes the current values of all counters, and returns when each was last seen to have risen. It leaves out
// those that have not within Recent. A counter starts at 0, and is forgotten once it is missing from values.
func (r *Rises) Observe(now time.Time, values map[string]float64) map[string]time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	counters, rose := make(map[string]counter, len(values)), map[string]time.Time{}
	for name, value := range values {
		c := r.counters[name]
		if value > c.value {
			c.rose = now
		}
		c.value = max(c.value, value) // concurrent callers may arrive out of order
		if value == 0 {
			c = counter{}
		}
		counters[name] = c
		if now.Sub(c.rose) < Recent {
			rose[name] = c.rose
		}
	}
	r.counters = counters
	return rose
}
