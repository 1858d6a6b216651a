// Package mailbox is the only way into a stage: a bounded queue with a capacity in messages and, where sizes differ, in
// bytes. It measures how long its messages and senders wait.
//
//   - Owns: the queue between one or more senders and one receiver.
//   - Invariants: messages leave in the order in which they entered, and waiting senders get room in the order in which
//     they began to wait. After Close nothing more enters, the queued messages are still received, and then Receive
//     returns ErrClosed. A message larger than the byte limit passes an empty mailbox.
//   - When full: the sender's policy decides; see [Full].
package mailbox

import (
	"context"
	"errors"
	"time"
)

var (
	// ErrClosed is returned by Send after Close, and by Receive once a closed mailbox is empty.
	ErrClosed = errors.New("mailbox: closed")
	// ErrFull is returned by Send with the policy Refuse when there is no room.
	ErrFull = errors.New("mailbox: full")
)

// Full is what a sender meets at a full mailbox.
type Full int

const (
	Wait   Full = iota // until there is room, ctx ends or the mailbox closes: forward between stages
	Refuse             // ErrFull at once: for senders that keep what was refused and try again
	Drop               // discard and count: only what the protocol sends again, such as peer messages
	Latest             // replace what waits: levels ("the leader is 3"), never events
)

// Config names a mailbox and sets its limits.
type Config struct {
	Name     string // as in flags and metrics: "propose", "persist" ...
	Capacity int    // messages that may wait, at least 1; 0 means 1
	BytesMax int64  // bytes that may wait by the size function; 0 means unlimited
}

// Mailbox is a bounded FIFO with one receiver. Create it with New or NewSized.
type Mailbox[T any] struct {
	queue queue
	size  func(T) int // fixed at New; nil when messages have no size
	ring  []T         // the messages, at the positions of queue.ring; guarded by queue.mu
}

// Stats is a reading of a mailbox's meters. Counters only grow.
type Stats struct {
	Name        string
	Capacity    int
	BytesMax    int64
	Depth       int                 // messages waiting now
	Bytes       int64               // bytes waiting now
	HighWater   int                 // largest depth seen
	Enqueued    uint64              // messages accepted
	Received    uint64              // messages handed to the receiver
	Batches     uint64              // non-empty Receives
	Rejected    uint64              // refused or dropped messages, replaced ones for Latest
	Replaced    uint64              // the part of Rejected that a newer message superseded (Latest)
	Waited      uint64              // sends that had to wait for room
	WaitTotal   time.Duration       // time that received messages spent waiting in the mailbox; see Leave
	WaitBuckets [WaitBuckets]uint64 // received messages by wait: bucket i counts waits below 1us<<i, the last all others
	Oldest      time.Duration       // the longest wait of a queued message; 0 when none waits
	// InHand is how long the receiver has been at what Receive gave it last: a stage that is stuck shows here,
	// before any histogram has it. 0 while it waits in Receive, and for one that uses TryReceive alone.
	InHand time.Duration

	AtCapacity GateStats // senders that wait because Capacity is reached
	AtBytesMax GateStats // senders that wait because BytesMax is reached
	AtBatchMax GateStats // messages that a Receive left behind because of the batch limit
}

// WaitBuckets is the number of wait-time buckets of Stats: 1us, 2us ... about 17 minutes, and the rest.
const WaitBuckets = 31

// New makes a mailbox whose messages are counted, not sized.
func New[T any](c Config) *Mailbox[T] { return NewSized[T](c, nil) }

// NewSized makes a mailbox that also limits the sum of size(message).
func NewSized[T any](c Config, size func(T) int) *Mailbox[T] {
	m := &Mailbox[T]{size: size}
	m.queue.init(c)
	return m
}

// Sender is the sending end with its policy at a full mailbox. The zero Sender is invalid.
type Sender[T any] struct {
	m    *Mailbox[T]
	full Full
}

// Sender returns a sending end. Any number of goroutines may use it.
func (m *Mailbox[T]) Sender(full Full) Sender[T] { return Sender[T]{m, full} }

// Receiver is the receiving end; one goroutine uses it.
type Receiver[T any] struct{ m *Mailbox[T] }

// Receiver returns the receiving end.
func (m *Mailbox[T]) Receiver() Receiver[T] { return Receiver[T]{m} }

// Send hands msg over. With Wait it returns when there was room, ctx.Err() when ctx ended first;
// ErrFull with Refuse and no room; nil with Drop and Latest. ErrClosed after Close.
func (s Sender[T]) Send(ctx context.Context, msg T) error {
	return enqueue(ctx, s.m, msg, s.full, delivery{wake: true})
}

// TrySend is Send that returns ErrFull instead of applying the policy. It counts no rejection, so it suits a sender
// that has another way to deliver the message.
func (s Sender[T]) TrySend(msg T) error {
	return enqueue(context.Background(), s.m, msg, Refuse, delivery{wake: true, tentative: true})
}

// Leave is Send for what the receiver need not look at yet: it finds the message when something else wakes it,
// at the latest when the mailbox is half full. Nudge wakes it after all.
//
// Nobody waits for such a message, so its time in the mailbox is not measured, unless and until Nudge is called.
func (s Sender[T]) Leave(ctx context.Context, msg T) error {
	return enqueue(ctx, s.m, msg, s.full, delivery{})
}

func enqueue[T any](ctx context.Context, m *Mailbox[T], msg T, full Full, d delivery) error {
	var size int64
	if m.size != nil {
		size = int64(m.size(msg))
	}
	at, err := m.queue.beginSend(ctx, size, full, d)
	if at == rejected {
		return err
	}
	if len(m.ring) < len(m.queue.ring) {
		m.ring = grow(m.ring, m.queue.head)
	}
	m.ring[at] = msg
	m.queue.endSend(d)
	return nil
}

// ObserveBlocking arranges for fn to be called before every send or reservation with the policy Wait, whether or not
// the mailbox is full. fn runs on the sender's goroutine, with its context. Tests use it to find possible deadlocks.
func (m *Mailbox[T]) ObserveBlocking(fn func(context.Context)) { m.queue.observer.Store(&fn) }

// Nudge makes the receiver look at what was left.
func (s Sender[T]) Nudge() { s.m.queue.nudge() }

// Slot is a reserved place: Put fills it and never waits, Cancel gives it back. Use one of them, once.
type Slot[T any] struct{ m *Mailbox[T] }

// Reserve waits for a place for one message and holds it, so that an answer that flows back always finds
// room. Bytes are not reserved: a slot's message may exceed the byte limit. Errors as Send with Wait.
func (s Sender[T]) Reserve(ctx context.Context) (Slot[T], error) {
	if err := s.m.queue.reserve(ctx, s.full); err != nil {
		return Slot[T]{}, err
	}
	return Slot[T]{s.m}, nil
}

// Put fills the slot. After Close the message is discarded and ErrClosed returned.
func (s Slot[T]) Put(msg T) error {
	return enqueue(context.Background(), s.m, msg, Refuse, delivery{wake: true, reserved: true})
}

// Cancel gives the place back unused.
func (s Slot[T]) Cancel() { s.m.queue.cancelSlot() }

// Ready yields a token when there may be something to receive, for a select over several inboxes; after
// it, call TryReceive. Receive and Ready must not be waited on by two goroutines at once.
func (r Receiver[T]) Ready() <-chan struct{} { return r.m.queue.wake }

// Receive waits for one message, then appends all that waits, up to the batch limit, to dst.
// ctx.Err() when ctx ended first; ErrClosed when the mailbox is closed and empty.
func (r Receiver[T]) Receive(ctx context.Context, dst []T) ([]T, error) {
	return dequeue(ctx, r.m, dst, true)
}

// TryReceive appends all that waits, up to the batch limit, to dst without waiting.
// ErrClosed when the mailbox is closed and empty.
func (r Receiver[T]) TryReceive(dst []T) ([]T, error) {
	return dequeue(context.Background(), r.m, dst, false)
}

// Begin says that the receiver sets to work on what it has gathered by several calls: see Stats.InHand.
func (r Receiver[T]) Begin() { r.m.queue.markTaken() }

// dequeue is Receive if waits is set, and otherwise TryReceive.
func dequeue[T any](ctx context.Context, m *Mailbox[T], dst []T, waits bool) ([]T, error) {
	at, n, err := m.queue.beginReceive(ctx, waits)
	if n == 0 {
		return dst, err
	}
	var none T
	for range n {
		msg := &m.ring[at&(len(m.ring)-1)]
		dst, *msg = append(dst, *msg), none
		at++
	}
	m.queue.endReceive()
	return dst, nil
}

// Close ends sending; waiting senders get ErrClosed. What waits can still be received. A place
// that Reserve still holds no longer counts: its Put returns ErrClosed. Closing twice is harmless.
func (m *Mailbox[T]) Close() { m.queue.close() }

// SetCapacity changes the limit in messages, at least 1, while running. What waits above it stays.
func (m *Mailbox[T]) SetCapacity(n int) { m.queue.setCapacity(n) }

// SetBytesMax changes the limit in bytes while running; 0 is unlimited.
func (m *Mailbox[T]) SetBytesMax(n int64) { m.queue.setBytesMax(n) }

// SetBatchMax changes how many messages one Receive takes at most; 0 is all that waits.
func (m *Mailbox[T]) SetBatchMax(n int) { m.queue.setBatchMax(n) }

// Limits are how many messages and bytes may wait; 0 bytes is no limit.
func (m *Mailbox[T]) Limits() (messages int, bytesMax int64) { return m.queue.limits() }

// Backlog returns the number of queued messages plus the number of senders that wait for room.
func (m *Mailbox[T]) Backlog() int { return m.queue.backlog() }

// Stats reads the meters.
func (m *Mailbox[T]) Stats() Stats { return m.queue.stats() }

// Metered is a mailbox of any message type, as meters and settings see it.
type Metered interface {
	Stats() Stats
	SetCapacity(n int)
	SetBytesMax(n int64)
	SetBatchMax(n int)
}
