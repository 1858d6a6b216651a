package response

import (
	"cmp"
	"context"
	"runtime"
	"sync"
	"time"

	"google.golang.org/grpc/mem"

	"sluice/mailbox"
	"sluice/server/internal/clientconn"
	"sluice/tracing"
)

const (
	// BudgetDefault is the default limit on the bytes of responses being built or sent.
	BudgetDefault = 256 << 20
	// SmallBytesMax is the largest response that needs no grant.
	SmallBytesMax = 64 << 10
	// StallDefault is the default time after which a response that makes no progress is aborted.
	StallDefault = time.Minute
	// contendedDivisor shortens that time while other responses wait. Otherwise each client that stops reading could
	// block all large responses for the full time.
	contendedDivisor = 12
	// budgetQuantum is the number of bytes that a client may acquire per round of fair queuing.
	budgetQuantum = 1 << 20
)

// Budget admits responses by size before they take a view. It queues fairly between clients, and in FIFO order for
// each client. The next response waits until it fits, and smaller ones do not overtake it, so large ones cannot
// starve. A response larger than the whole budget is admitted alone.
//
// Without a budget, a few clients listing a large store would hold several copies of it in memory. A response
// acquires all of its bytes at once, so two partly built responses cannot deadlock.
type Budget struct {
	stall time.Duration
	now   func() time.Time
	gate  mailbox.Gate

	mu      sync.Mutex // guards the fields below; taken by handlers, transport writers and Run
	max     int64
	free    int64 // may be negative after Charge or Resize
	waiting *mailbox.Turns[string, *waiter]
	shares  map[*share]struct{}
}

// waiter is a queued Acquire call.
type waiter struct {
	bytes int64         // changed under mu until ready is closed
	ready chan struct{} // closed under mu on admission
}

// NewBudget returns a budget of bytesMax bytes. A response is stalled once it has made no progress for stall.
func NewBudget(bytesMax int64, stall time.Duration, now func() time.Time) *Budget {
	return &Budget{
		stall: stall, now: now, max: bytesMax, free: bytesMax, shares: make(map[*share]struct{}),
		waiting: mailbox.NewTurns[string, *waiter](budgetQuantum),
	}
}

// Requester identifies the client of a response. Requesters with the same Name share a queue.
type Requester struct {
	Name   string
	Weight int64 // percent of an ordinary client's; 0 means 100
	Caller clientconn.Caller
}

// Acquire waits for a grant of n bytes, whose chunks come from pool. If the requester's connection closes, the grant
// is released immediately, even if its chunks are never freed.
func (b *Budget) Acquire(ctx context.Context, r Requester, n int64, pool mem.BufferPool) (*Grant, error) {
	b.mu.Lock()
	n = min(n, b.max)
	if b.waiting.Len() == 0 && b.free >= n {
		b.free -= n
		b.mu.Unlock()
		return b.grant(r.Caller, n, pool), nil
	}
	w := &waiter{bytes: n, ready: make(chan struct{})}
	b.waiting.Push(r.Name, cmp.Or(r.Weight, mailbox.WeightOne), n, w)
	b.admit() // fair queuing may put it first
	b.mu.Unlock()
	b.gate.Add(1)
	defer b.gate.Add(-1)
	select {
	case <-w.ready:
		return b.grant(r.Caller, w.bytes, pool), nil
	case <-ctx.Done():
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	select {
	case <-w.ready:
		b.free += w.bytes
	default:
		b.waiting.Remove(r.Name, func(x *waiter) bool { return x == w })
	}
	b.admit()
	return nil, ctx.Err()
}

// Resize changes the limit. Existing grants are unaffected. Queued requests are capped at the new limit.
func (b *Budget) Resize(bytesMax int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.free += bytesMax - b.max
	b.max = bytesMax
	b.admit()
}

// Queue describes the waiting responses, for metrics.
func (b *Budget) Queue() tracing.Turns {
	b.mu.Lock()
	defer b.mu.Unlock()
	w := b.waiting
	return tracing.Turns{Waiting: int64(w.Len()), Bytes: w.Cost(), Clients: int64(w.Busy())}
}

// GateStats measures the waits for the budget.
func (b *Budget) GateStats() mailbox.GateStats { return b.gate.Stats() }

// Usage returns the free bytes and the numbers of waiting and admitted responses.
func (b *Budget) Usage() (free int64, waiting, grants int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.free, b.waiting.Len(), len(b.shares)
}

// Size returns the limit in bytes.
func (b *Budget) Size() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.max
}

// admit admits waiters in order while they fit. The caller holds mu.
func (b *Budget) admit() {
	for next, _ := b.waiting.Next(); next != nil; next, _ = b.waiting.Next() {
		w := *next
		w.bytes = min(w.bytes, b.max)
		if b.free < w.bytes {
			return
		}
		b.free -= w.bytes
		b.waiting.Take()
		close(w.ready)
	}
}

func (b *Budget) release(n int64) {
	b.mu.Lock()
	b.free += n
	b.admit()
	b.mu.Unlock()
}

func (b *Budget) grant(caller clientconn.Caller, n int64, pool mem.BufferPool) *Grant {
	s := &share{budget: b, pool: pool, caller: caller}
	s.remaining.Store(n)
	s.progress.Store(b.now().UnixNano())
	b.mu.Lock()
	b.shares[s] = struct{}{}
	b.mu.Unlock()
	if s.caller.Conn != nil {
		s.caller.Conn.Attach(s)
	}
	g := &Grant{s}
	runtime.AddCleanup(g, (*share).Release, s)
	return g
}

// stalled returns the callers whose finished responses have made no progress for too long.
func (b *Budget) stalled() (callers []clientconn.Caller) {
	b.mu.Lock()
	stall := b.stall
	if b.waiting.Len() > 0 {
		stall /= contendedDivisor
	}
	limit := b.now().Add(-stall).UnixNano()
	for s := range b.shares {
		if s.sealed.Load() && s.progress.Load() < limit && s.caller.Conn != nil {
			callers = append(callers, s.caller)
		}
	}
	b.mu.Unlock()
	return callers
}

// Run calls abort for each stalled response until ctx is done. abort must reset the call or close its connection.
func (b *Budget) Run(ctx context.Context, abort func(clientconn.Caller)) {
	ticker := time.NewTicker(max(b.stall/(2*contendedDivisor), time.Millisecond))
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			for _, c := range b.stalled() {
				abort(c)
			}
		case <-ctx.Done():
			return
		}
	}
}
