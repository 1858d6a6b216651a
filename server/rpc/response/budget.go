package response

import (
	"cmp"
	"container/list"
	"context"
	"runtime"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/mem"

	"sluice/internal/periodic"
	"sluice/mailbox"
	"sluice/server/conn/clientconn"
	"sluice/tracing"
	"sluice/tracing/metrics"
)

const (
	// BudgetDefault is the default limit on the bytes of responses being built or sent.
	BudgetDefault = 256 << 20
	// SmallBytesMax is the largest response that needs no grant.
	SmallBytesMax = 64 << 10
	// StallDefault is the default time after which a response that makes no progress is aborted.
	StallDefault = time.Minute
	// contendedDivisor shortens that time while another response waits for the memory. Otherwise each client that stops
	// reading could block it for the full time.
	contendedDivisor = 12
	// slowAfter is the time after which a response that is still being sent counts as slow.
	slowAfter = 250 * time.Millisecond
	// besideDivisor gives the part of the budget that stays available beside a response that exceeds it.
	besideDivisor = 8
	// ceilingFactor gives the ceiling without a memory limit, from the budget or the largest response.
	ceilingFactor = 3
	// chunkDivisor gives the part of the free budget that one chunk of a stream may take.
	chunkDivisor = 8
	// budgetQuantum is the number of bytes that a client may acquire per round of fair queuing.
	budgetQuantum = 1 << 20
)

// Budget admits responses by size before they take a view. Without it, a few clients listing a large store would hold
// several copies of it in memory. A response acquires all of its bytes at once, so two partly built responses cannot
// deadlock. It has two limits:
//
//   - The budget bounds the responses that are being built or have just been finished. One that is larger runs beside
//     small ones only. This wait is short, because it depends on no client. Clients queue fairly, each in FIFO order.
//   - The ceiling also covers slow responses, which their clients are still reading. This wait can be long, so later
//     responses pass one that waits, as long as they leave it room.
type Budget struct {
	stall time.Duration
	now   func() time.Time
	gate  mailbox.Gate

	mu       sync.Mutex // guards the fields below and the shares; taken by handlers, transport writers, timers and Run
	max      int64
	ceiling  func(budget, largest int64) int64
	used     int64
	slow     int64 // of used, by slow responses
	passed   int64 // of used, by responses that passed a waiting one
	largest  int64 // request since the budget was last idle
	waiting  *mailbox.Turns[string, *waiter]
	arrivals list.List // the same waiters in order of arrival
	shares   map[*share]struct{}
}

// waiter is a queued Acquire call.
type waiter struct {
	share   *share
	name    string
	bytes   int64
	arrival *list.Element
	ready   chan struct{} // closed under mu on admission
}

// NewBudget returns a budget of bytesMax bytes, which is also its ceiling. A response is stalled once it has made no
// progress for stall.
func NewBudget(bytesMax int64, stall time.Duration, now func() time.Time) *Budget {
	return &Budget{
		stall: stall, now: now, max: bytesMax, shares: make(map[*share]struct{}),
		ceiling: func(budget, _ int64) int64 { return budget },
		waiting: mailbox.NewTurns[string, *waiter](budgetQuantum),
	}
}

// WithCeiling raises the ceiling of an unused budget to n bytes, and returns b. With 0, it follows the budget and the
// size of the responses. There is always room for other responses beside the largest one.
func (b *Budget) WithCeiling(n int64) *Budget {
	b.ceiling = func(budget, largest int64) int64 {
		if n == 0 {
			return ceilingFactor * max(budget, largest)
		}
		return max(n, budget, largest+budget/2)
	}
	return b
}

// Requester identifies the client of a response. Requesters with the same Name share a queue.
type Requester struct {
	Name     string
	Weight   int64 // percent of an ordinary client's; 0 means 100
	Caller   clientconn.Caller
	Streamed bool // the response is one chunk of a stream

	// Trip, if set, records a wait under the name Gate.
	Trip *tracing.Trip
	Gate string
}

// Acquire waits for a grant of n bytes, whose chunks come from pool. If the requester's connection closes, the grant
// is released immediately, even if its chunks are never freed.
func (b *Budget) Acquire(ctx context.Context, r Requester, n int64, pool mem.BufferPool) (*Grant, error) {
	s := &share{budget: b, pool: pool, caller: r.Caller, streamed: r.Streamed}
	b.mu.Lock()
	if b.used == 0 && b.waiting.Len() == 0 {
		b.largest = 0
	}
	b.largest = max(b.largest, n)
	if b.waiting.Len() == 0 && b.fitsCeiling(n) && b.fitsBudget(n) {
		s.add(n)
		b.mu.Unlock()
		return b.grant(s), nil
	}
	w := &waiter{share: s, name: r.Name, bytes: n, ready: make(chan struct{})}
	w.arrival = b.arrivals.PushBack(w)
	b.waiting.Push(r.Name, cmp.Or(r.Weight, mailbox.WeightOne), min(n, b.max), w)
	b.admit() // fair queuing may put it first
	b.mu.Unlock()
	defer b.BeginWait(r)()
	select {
	case <-w.ready:
		return b.grant(s), nil
	case <-ctx.Done():
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	select {
	case <-w.ready:
		s.add(-n)
	default:
		b.waiting.Remove(r.Name, func(x *waiter) bool { return x == w })
		b.arrivals.Remove(w.arrival)
	}
	b.admit()
	return nil, ctx.Err()
}

// BeginWait records a wait of r at the budget's gate, until end is called.
func (b *Budget) BeginWait(r Requester) (end func()) { return r.Trip.BeginWait(r.Gate, &b.gate) }

// Resize changes the limit. Existing grants are unaffected.
func (b *Budget) Resize(bytesMax int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.max = bytesMax
	b.admit()
}

// Queue describes the waiting responses, for metrics.
func (b *Budget) Queue() metrics.Turns {
	b.mu.Lock()
	defer b.mu.Unlock()
	w := b.waiting
	return metrics.Turns{Waiting: int64(w.Len()), Bytes: w.Cost(), Clients: int64(w.Busy())}
}

// GateStats measures the waits for the budget.
func (b *Budget) GateStats() mailbox.GateStats { return b.gate.Stats() }

// Usage returns the free bytes and the numbers of waiting and admitted responses. Slow and oversized responses can make
// the free bytes negative.
func (b *Budget) Usage() (free int64, waiting, grants int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.max - b.used, b.waiting.Len(), len(b.shares)
}

// Size returns the limit in bytes.
func (b *Budget) Size() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.max
}

func (b *Budget) fitsBudget(n int64) bool {
	active, room := b.used-b.slow, b.max
	if beside := b.max / besideDivisor; n <= beside && b.largest > b.max {
		room = b.largest + beside
	}
	return active == 0 || active+n <= room
}

func (b *Budget) fitsCeiling(n int64) bool {
	return b.used == 0 || b.used+n <= b.ceiling(b.max, b.largest)
}

// admit admits waiters in order while they fit. The caller holds mu.
func (b *Budget) admit() {
	for next, _ := b.waiting.Next(); next != nil; next, _ = b.waiting.Next() {
		w := *next
		if !b.fitsCeiling(w.bytes) {
			b.pass(w)
			return
		}
		if !b.fitsBudget(w.bytes) {
			return
		}
		b.waiting.Take()
		b.wake(w)
	}
}

// pass admits the waiters that fit although the next one does not. Together they leave room for it, so it is admitted
// once the earlier responses are sent.
func (b *Budget) pass(blocked *waiter) {
	room := b.ceiling(b.max, b.largest) - blocked.bytes
	for e := b.arrivals.Front(); e != nil; {
		w := e.Value.(*waiter)
		e = e.Next()
		if !b.fitsCeiling(w.bytes) || b.passed+w.bytes > room {
			continue
		}
		if !b.fitsBudget(w.bytes) {
			return
		}
		b.waiting.Remove(w.name, func(x *waiter) bool { return x == w })
		w.share.passed = true
		b.wake(w)
	}
}

func (b *Budget) wake(w *waiter) {
	b.arrivals.Remove(w.arrival)
	w.share.add(w.bytes)
	close(w.ready)
}

func (b *Budget) grant(s *share) *Grant {
	b.mu.Lock()
	b.shares[s] = struct{}{}
	b.mu.Unlock()
	if s.caller.Conn != nil {
		s.caller.Conn.Attach(s)
	}
	g := &Grant{s}
	runtime.AddCleanup(g, (*share).abandon, s)
	return g
}

// ChunkBytes returns the size of a stream's next chunk, at most bytesMax. Chunks shrink as the budget fills, so that
// many slow streams hold little of it.
func (b *Budget) ChunkBytes(bytesMax int64) int64 {
	free, _, _ := b.Usage()
	return min(bytesMax, max(free/chunkDivisor, SmallBytesMax/2))
}

// stalled returns the callers whose finished responses have made no progress for too long.
//
// A stream's client may work for minutes on the chunks that it has buffered, so chunks have no timeout. They are given
// up only if a waiting response could never fit beside them, the oldest first.
func (b *Budget) stalled() (callers []clientconn.Caller) {
	b.mu.Lock()
	defer b.mu.Unlock()
	stall, needed := b.stall, int64(0)
	for e := b.arrivals.Front(); e != nil; e = e.Next() {
		if n := e.Value.(*waiter).bytes; !b.fitsCeiling(n) {
			stall, needed = b.stall/contendedDivisor, max(needed, n)
		}
	}
	limit := b.now().Add(-stall)
	var chunks []*share
	for s := range b.shares {
		switch {
		case s.slowTimer == nil || !s.progress.Before(limit) || s.caller.Conn == nil:
		case !s.streamed:
			callers = append(callers, s.caller)
		case needed > 0:
			chunks = append(chunks, s)
		}
	}
	slices.SortFunc(chunks, func(x, y *share) int { return y.progress.Compare(x.progress) })
	for _, s := range chunks {
		needed += s.remaining
		if needed > b.ceiling(b.max, b.largest) {
			callers = append(callers, s.caller)
		}
	}
	return callers
}

// Run calls abort for each stalled response until ctx is done. abort must reset the call or close its connection.
func (b *Budget) Run(ctx context.Context, abort func(clientconn.Caller)) {
	ticker := periodic.NewTicker(max(b.stall/(2*contendedDivisor), time.Millisecond))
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
