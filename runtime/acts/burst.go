package acts

import (
	"slices"
	"time"

	"sluice/internal/event"
)

// A burst is manyLeases expiries within burstSpan, after burstQuiet without any. Steady expiries are never one.
const (
	manyLeases = 10
	burstSpan  = 10 * time.Second
	burstQuiet = time.Minute
)

// burst notices many small leases that expire together, as when their holders lose their network.
type burst struct {
	began, last time.Time
	keys        [][]byte // one of each lease
}

// add counts the expiry of a lease that has held a key.
func (b *burst) add(events *event.Log, key []byte) {
	now := time.Now()
	if now.Sub(b.last) > burstQuiet {
		b.began, b.keys = now, nil
	}
	b.last = now
	if now.Sub(b.began) > burstSpan || len(b.keys) == manyLeases {
		return
	}
	b.keys = append(b.keys, slices.Clone(key))
	if len(b.keys) == manyLeases {
		e := event.New(event.Lease, "At least %d leases expired together, which deleted keys.", manyLeases)
		e.Names = place(b.keys)
		events.Add(e.Repeatable("expiries"))
	}
}
