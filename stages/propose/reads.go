package propose

import (
	"context"
	"sync"

	"sluice/mailbox"
	"sluice/tracing"
)

// Barrier waits until a read is linearizable: until a read index that was requested after the call is known and a view
// of at least that index is published. It returns ErrLeaderChanged if another leader appears meanwhile, ErrTimeout
// after the request timeout, ErrStopped, or ctx.Err(). The round's stamps go into trip, which may be nil; if ctx ends
// first, only the time of joining does.
func (s *Stage) Barrier(ctx context.Context, trip *tracing.Trip) error {
	now := s.cfg.Clock()
	if trip != nil {
		trip.Joined = now
	}
	r := s.reads.join(now)
	if r == nil {
		return ErrStopped
	}
	select {
	case <-r.done:
		r.fill(trip)
		return r.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// ReadIndexed reports that every read of the rounds up to round may read at index. It never waits.
func (s *Stage) ReadIndexed(round, index uint64) { s.reads.confirm(round, index, s.cfg.Clock()) }

// Published reports that a view of index is published. It never waits.
func (s *Stage) Published(index uint64) { s.reads.publish(index, s.cfg.Clock) }

// sharedBarrier is the read barrier behind a mutex, the one exception to this stage's isolation. Readers join a round,
// the forwarder requests its read index, replicate confirms it, apply publishes the view and the loop checks deadlines,
// each on its own goroutine. Nothing blocks and no reader is woken under the lock.
//
// A version in which the loop owned the barrier needed two more goroutine switches per round. For one client's
// linearizable gets from one member, it raised the median latency by 12, 13 and 12 % in three series, and the server's
// CPU time per get by 22, 11 and 6 %. The budget for isolation is 10 % of latency and 5 % of CPU. With 64 clients there
// was no measurable difference.
//
// Method: medians of paired ratios against a build with a locked barrier, on two heavily loaded cores. The first series
// was 10 alternating pairs of "bench -workload get -clients 1 -conns 1 -keys 1000 -ops 3000" (latency quartiles +4 and
// +22 %). The others kept the servers running and alternated 66 and 83 blocks of 50 gets; by that method a build
// differed from itself by 2 %.
type sharedBarrier struct {
	due *mailbox.Mailbox[struct{}] // wakes the forwarder to call ask

	mu      sync.Mutex // guards all below
	core    barrier
	stopped bool
}

func newDone() chan struct{} { return make(chan struct{}) }

func (b *sharedBarrier) wakeForwarder() {
	_ = b.due.Sender(mailbox.Latest).Send(context.Background(), struct{}{}) // never closed, never full
}

// join returns a round whose read index has not been requested yet, or nil after stop.
func (b *sharedBarrier) join(now int64) *round {
	b.mu.Lock()
	if b.stopped {
		b.mu.Unlock()
		return nil
	}
	r, first := b.core.join(now, newDone)
	b.mu.Unlock()
	if first {
		b.wakeForwarder()
	}
	return r
}

// ask returns the number under which to request a read index, or 0, and how many new reads that serves.
func (b *sharedBarrier) ask(clock func() int64, number func() uint64) (round uint64, reads int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.core.ask(clock(), number)
}

func (b *sharedBarrier) confirm(number, index uint64, now int64) {
	b.mu.Lock()
	full := b.core.onTheWay >= roundsMax
	done := b.core.confirm(number, index, now, nil)
	b.mu.Unlock()
	release(done, now)
	if full {
		b.wakeForwarder() // the limit may have held a round back
	}
}

func (b *sharedBarrier) publish(index uint64, clock func() int64) {
	b.mu.Lock()
	done := b.core.publish(index, nil)
	b.mu.Unlock()
	if len(done) > 0 {
		release(done, clock())
	}
}

func (b *sharedBarrier) stand(st Standing) {
	b.mu.Lock()
	failed := b.core.stand(st, nil)
	b.mu.Unlock()
	release(failed, 0)
	b.wakeForwarder()
}

// tick returns the number that is being retried, or 0, and the counts of slow and failed rounds since the last tick.
func (b *sharedBarrier) tick(now int64) (again uint64, slow, failed int) {
	b.mu.Lock()
	expired, again := b.core.tick(now, nil)
	slow, failed = b.core.slow, b.core.failed
	b.core.slow, b.core.failed = 0, 0
	b.mu.Unlock()
	release(expired, 0)
	if again != 0 || len(expired) > 0 {
		b.wakeForwarder()
	}
	return again, slow, failed
}

// stop fails all current and future reads.
func (b *sharedBarrier) stop() {
	b.mu.Lock()
	b.stopped = true
	failed := b.core.stop(nil)
	b.mu.Unlock()
	release(failed, 0)
}

// release wakes the readers of ended rounds. published is when the view was new enough, or 0 if the rounds failed.
func release(rounds []*round, published int64) {
	for _, r := range rounds {
		r.passage.published = published
		close(r.done)
	}
}
