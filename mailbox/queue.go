package mailbox

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// queue is all of a mailbox except its messages: limits, positions, waiting senders and meters.
//
// It is not generic, because the compiler builds each method of Mailbox[T] again in every package that can reach that
// type, even through private fields. Keep those methods few and short.
type queue struct {
	// Fixed at init.
	name string
	wake chan struct{} // capacity 1; a token tells the receiver to check again
	base time.Time     // origin of now

	observer atomic.Pointer[func(context.Context)] // written by ObserveBlocking, read by senders

	mu       sync.Mutex // guards all below; held for a few instructions only
	capacity int
	batchMax int
	bytesMax int64
	ring     []item // its length is zero or a power of two
	head, n  int
	granted  int   // places given to waiting senders that have not filled them yet
	slots    int   // places held by Reserve
	bytes    int64 // of waiting messages and granted senders
	closed   bool
	waiters  []*waiter
	taken    int64 // when Receive returned the batch that its caller still works on; 0 while it waits
	left     int   // messages at the end of the queue that came by Leave since the last Send or Nudge
	meter    Stats

	atCapacity, atBytesMax, atBatchMax gateMeter
}

// item describes a queued message.
type item struct {
	size int64
	at   int64 // since when somebody waits for it, or unawaited
}

// unawaited marks a message that came by Leave and was not followed by a Nudge.
const unawaited = -1

// rejected is the position of a message that does not enter the queue.
const rejected = -1

type waiter struct {
	granted chan struct{} // closed under mu when room was reserved or the mailbox closed
	size    int64
	gate    *gateMeter // the limit that it waits at
	ok      bool       // room was reserved; read after granted
	closed  bool
}

// delivery distinguishes Send, TrySend, Leave and Put.
type delivery struct {
	wake      bool // somebody waits for the message
	tentative bool // a full mailbox is no rejection
	reserved  bool // the message fills a slot
}

func (q *queue) init(c Config) {
	q.name, q.capacity, q.bytesMax = c.Name, max(c.Capacity, 1), c.BytesMax
	q.wake, q.base = make(chan struct{}, 1), time.Now()
}

// now returns monotonic nanoseconds.
func (q *queue) now() int64 { return int64(time.Since(q.base)) }

// position returns the index in the ring of the i-th queued message.
func (q *queue) position(i int) int { return (q.head + i) & (len(q.ring) - 1) }

// grow doubles a full ring. Its first element stays at head.
func grow[E any](ring []E, head int) []E {
	grown := make([]E, max(8, 2*len(ring)))
	copy(grown[head:], ring[head:])
	copy(grown[len(ring):], ring[:head])
	return grown
}

// beginSend returns the position for a message. Unless that is rejected, it returns with the lock held: the caller
// stores the message and calls endSend.
func (q *queue) beginSend(ctx context.Context, size int64, full Full, d delivery) (at int, err error) {
	q.observe(ctx, full)
	q.mu.Lock()
	if d.reserved {
		q.slots--
	}
	switch {
	case q.closed:
		q.mu.Unlock()
		return rejected, ErrClosed
	case full == Latest && q.n > 0:
		return q.replaceLast(size, d.wake), nil
	case d.reserved || len(q.waiters) == 0 && q.room(size):
		return q.push(size, d.wake), nil
	case full == Refuse:
		if !d.tentative {
			q.meter.Rejected++
		}
		q.mu.Unlock()
		return rejected, ErrFull
	case full == Drop:
		q.meter.Rejected++
		q.endSend(d)
		return rejected, nil
	}
	w := q.addWaiter(size)
	q.mu.Unlock()
	if err := q.await(ctx, w); err != nil {
		return rejected, err
	}
	q.mu.Lock()
	q.granted--
	q.bytes -= size
	return q.push(size, d.wake), nil
}

func (q *queue) endSend(d delivery) {
	q.mu.Unlock()
	if d.wake {
		q.signal()
	}
}

func (q *queue) observe(ctx context.Context, full Full) {
	if fn := q.observer.Load(); fn != nil && full == Wait {
		(*fn)(ctx)
	}
}

func (q *queue) push(size int64, awaited bool) (at int) {
	if q.n == len(q.ring) {
		q.ring = grow(q.ring, q.head)
	}
	at = q.position(q.n)
	q.ring[at] = item{size, unawaited}
	q.left++
	if awaited {
		q.ring[at].at, q.left = q.now(), 0
	}
	q.n++
	q.bytes += size
	q.meter.Enqueued++
	q.meter.HighWater = max(q.meter.HighWater, q.n)
	if 2*q.n >= q.capacity || q.bytesMax > 0 && 2*q.bytes >= q.bytesMax {
		q.signal()
	}
	return at
}

func (q *queue) replaceLast(size int64, awaited bool) (at int) {
	at = q.position(q.n - 1)
	q.bytes += size - q.ring[at].size
	q.ring[at] = item{size, unawaited}
	q.left = max(q.left, 1)
	if awaited {
		q.ring[at].at, q.left = q.now(), 0
	}
	q.meter.Rejected++
	q.meter.Replaced++
	return at
}

func (q *queue) reserve(ctx context.Context, full Full) error {
	q.observe(ctx, full)
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.closed:
		return ErrClosed
	case len(q.waiters) == 0 && q.room(0):
	case full != Wait:
		q.meter.Rejected++
		return ErrFull
	default:
		w := q.addWaiter(0)
		q.mu.Unlock()
		err := q.await(ctx, w)
		q.mu.Lock()
		if err != nil {
			return err
		}
		q.granted--
	}
	q.slots++
	return nil
}

func (q *queue) cancelSlot() {
	q.mu.Lock()
	q.slots--
	q.grant()
	q.mu.Unlock()
}

func (q *queue) nudge() {
	q.mu.Lock()
	q.startWaits()
	q.mu.Unlock()
	q.signal()
}

// beginReceive removes a batch of n messages, which start at the position at. Unless n is 0, it returns with the lock
// held: the caller takes the messages and calls endReceive.
func (q *queue) beginReceive(ctx context.Context, waits bool) (at, n int, err error) {
	for {
		q.mu.Lock()
		q.taken = 0
		if q.n > 0 {
			at = q.head
			return at, q.popBatch(waits), nil
		}
		if q.closed && q.granted == 0 {
			err = ErrClosed
		}
		q.settle()
		q.mu.Unlock()
		if err != nil || !waits {
			return 0, 0, err
		}
		select {
		case <-q.wake:
		case <-ctx.Done():
			return 0, 0, ctx.Err()
		}
	}
}

func (q *queue) endReceive() {
	q.grant()
	q.settle()
	q.mu.Unlock()
}

// popBatch returns the number of messages that it has removed. timed starts the clock of Stats.InHand.
func (q *queue) popBatch(timed bool) (n int) {
	n = q.n
	if q.batchMax > 0 {
		n = min(n, q.batchMax)
	}
	now := q.now()
	for i := range n {
		it := q.ring[q.position(i)]
		q.bytes -= it.size
		if it.at != unawaited {
			wait := now - it.at
			q.meter.WaitTotal += time.Duration(wait)
			q.meter.WaitBuckets[bucket(wait)]++
		}
	}
	q.head, q.n = q.position(n), q.n-n
	q.left = min(q.left, q.n)
	q.atBatchMax.set(q.n-q.left, now)
	q.meter.Received += uint64(n)
	q.meter.Batches++
	if timed {
		q.taken = max(now, 1)
	}
	return n
}

func (q *queue) markTaken() {
	q.mu.Lock()
	q.taken = max(q.now(), 1)
	q.mu.Unlock()
}

// addWaiter queues a sender that found no room, and wakes the receiver for the messages that came by Leave.
func (q *queue) addWaiter(size int64) *waiter {
	w := &waiter{granted: make(chan struct{}), size: size, gate: &q.atBytesMax}
	if q.n+q.granted+q.slots >= q.capacity {
		w.gate = &q.atCapacity
	}
	w.gate.add(1, q.now())
	q.waiters = append(q.waiters, w)
	q.meter.Waited++
	q.startWaits()
	q.signal()
	return w
}

// startWaits starts measuring the waits of the messages that came by Leave.
func (q *queue) startWaits() {
	if q.left == 0 {
		return
	}
	now := q.now()
	for i := q.n - q.left; i < q.n; i++ {
		q.ring[q.position(i)].at = now
	}
	q.left = 0
}

// await blocks until w was granted room (nil), the mailbox closed, or ctx ended.
func (q *queue) await(ctx context.Context, w *waiter) error {
	select {
	case <-w.granted:
	case <-ctx.Done():
		q.mu.Lock()
		select {
		case <-w.granted: // granted meanwhile: give the room back
			if w.ok {
				q.granted--
				q.bytes -= w.size
				q.grant()
				q.signal()
			}
		default:
			for i, x := range q.waiters {
				if x == w {
					q.waiters = append(q.waiters[:i], q.waiters[i+1:]...)
					w.gate.add(-1, q.now())
					break
				}
			}
			q.grant() // a smaller one behind may fit
		}
		q.mu.Unlock()
		return ctx.Err()
	}
	if w.closed {
		return ErrClosed
	}
	return nil
}

func (q *queue) room(size int64) bool {
	if q.n+q.granted+q.slots >= q.capacity {
		return false
	}
	return q.bytesMax == 0 || q.bytes+size <= q.bytesMax || q.n+q.granted == 0
}

func (q *queue) signal() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// grant reserves room for the waiters at the front as far as it goes.
func (q *queue) grant() {
	for len(q.waiters) > 0 && q.room(q.waiters[0].size) {
		w := q.waiters[0]
		q.waiters = q.waiters[1:]
		q.granted++
		q.bytes += w.size
		w.ok = true
		w.gate.add(-1, q.now())
		close(w.granted)
	}
}

// settle leaves a token only if the receiver would find a message or the end.
func (q *queue) settle() {
	if q.n > 0 || q.closed {
		q.signal()
		return
	}
	select {
	case <-q.wake:
	default:
	}
}

// bucket returns the index of the first bucket whose upper bound, 1us<<i, exceeds ns.
func bucket(ns int64) int {
	i := 0
	for limit := int64(1000); ns >= limit && i < WaitBuckets-1; limit <<= 1 {
		i++
	}
	return i
}
