package acts

import (
	"slices"
	"time"

	"sluice/internal/calls"
	"sluice/internal/event"
)

// A burst is manyLeases ends within burstSpan, after burstQuiet without any. A steady rate is never one.
const (
	manyLeases = 10
	burstSpan  = 10 * time.Second
	burstQuiet = time.Minute
)

// burst notices many small leases that end together, as when their holders lose their network or a script revokes them.
type burst struct {
	began, last time.Time
	by          calls.Client
	keys        [][]byte // one of each lease
}

// add counts the end of a lease that has held a key. by has no Host if the lease has expired.
func (b *burst) add(events *event.Log, key []byte, by calls.Client) {
	now := time.Now()
	if now.Sub(b.last) > burstQuiet || by != b.by {
		b.began, b.keys, b.by = now, nil, by
	}
	b.last = now
	if now.Sub(b.began) > burstSpan || len(b.keys) == manyLeases {
		return
	}
	b.keys = append(b.keys, slices.Clone(key))
	if len(b.keys) == manyLeases {
		e := event.New(event.Lease, "At least %d leases expired together, which deleted keys.", manyLeases).
			Repeatable("expiries")
		if by.Host != "" {
			e = event.Act(event.Lease, by.String(), "revoked at least %d leases at once, which deleted keys.", manyLeases)
		}
		e.Names = place(b.keys)
		events.Add(e)
	}
}
