package watch

import (
	"sync"
	"sync/atomic"

	"sluice/stages/wire"
)

// Message is the WatchResponses that watchers of one stream get of the same events, in pieces. Each is the header
// field, made by the caller from Revision, then one of Heads, then all of Events. Heads and Events are shared
// between watchers and must not be changed. A stream without an outlet gets one response in each message.
type Message struct {
	Revision int64    // header.revision
	Heads    [][]byte // each the encoded fields watch_id, created, canceled, compact_revision, cancel_reason, fragment
	Events   [][]byte // complete fields 11, tag and length included: one or more in each piece
	Count    int      // of events, those of each response counted
	Bytes    int      // of heads and events, those of each response counted

	First, Last int64 // the revisions of its events; 0 without
	Queued      int64 // tracing.Clock when the stage's batch began that put it here; 0 without events
	CatchUp     bool  // its first event was older than the stage's revision then
	// Large says that a copy of the events, compressed or not, could exceed the memory limit.
	Large bool

	// Pieces replaces Events in a response that is too large to hold. It passes the rest of the response, after its only
	// head, to write, which may keep the bytes. Call it once. It is set only with StreamConfig.Pieces.
	Pieces func(write func([]byte) error) error
}

// AppendTo appends the whole WatchResponse with the first head, with header, to b.
func (m *Message) AppendTo(b []byte, header wire.Header) []byte {
	header.Revision = m.Revision
	b = append(header.AppendField(b), m.Heads[0]...)
	for _, ev := range m.Events {
		b = append(b, ev...)
	}
	return b
}

// item is a message that waits in an outbox.
type item struct {
	Message
	laziness
	control bool  // an answer to a request: its place was reserved, and counts towards no limit
	cost    int64 // charged to the budget
}

// outboxKept is the largest ring that an empty outbox keeps: an idle stream must stay small.
const outboxKept = 8

// messageOverhead is what a take counts a response for beyond its bytes.
const messageOverhead = 32

// outbox is the queue of one stream's responses. The stage pushes and never waits; the stream's sender takes.
type outbox struct {
	bytesMax int64         // fixed at Open
	wake     chan struct{} // fixed at Open; capacity 1, a token means "look again"; nil with an outlet
	pending  *atomic.Int64 // fixed at Open; events in all outboxes
	budget   *budget       // fixed at Open

	mu          sync.Mutex // guards all below; held for a few instructions only
	ring        []item
	head, n     int
	messagesMax int
	messages    int   // waiting, without answers to requests
	bytes       int64 // of those
	events      int   // in those
	held        int64 // the cost of the waiting messages and of the last take
	sending     int64 // the cost of the last take, which counts as sent at the next one
	refused     bool  // the stage waits for room; cleared by the take that makes it
	low         int64 // the bytes that may be left then
	claimed     bool  // stands in the outlet, or a sender has it; cleared by the take that finds nothing
	closed      bool
}

// widen makes room for one response for each of the stream's n watchers: with less, one change that all of
// them see would make cursors of some every time. The limit in bytes stays.
func (o *outbox) widen(n int) {
	o.mu.Lock()
	o.messagesMax = max(o.messagesMax, n)
	o.mu.Unlock()
}

// push appends its in order, all or none. False: there is no room, and the take that makes room will say so.
// One push larger than the limits passes when nothing waits. A closed outbox discards. unclaimed says that the
// stream has nobody who sends this, and must be given to its outlet.
func (o *outbox) push(its []item) (ok, unclaimed bool) {
	var bytes, cost int64
	events, messages := 0, 0
	for i := range its {
		if !its[i].control {
			messages += len(its[i].Heads)
			bytes += int64(its[i].Bytes)
			events += its[i].Count
			cost += its[i].cost
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed {
		return true, false
	}
	full := messages > 0 && o.messages > 0 && (o.messages+messages > o.messagesMax || o.bytes+bytes > o.bytesMax)
	if full || cost > 0 && o.held > o.budget.share() {
		o.refused, o.low = true, o.bytesMax/2
		return false, false
	}
	o.charge(cost)
	o.messages += messages
	o.bytes += bytes
	o.events += events
	o.pending.Add(int64(events))
	for i := range its {
		if o.n == len(o.ring) {
			o.grow()
		}
		o.ring[(o.head+o.n)%len(o.ring)] = its[i]
		o.n++
	}
	if o.wake == nil {
		unclaimed = !o.claimed
		o.claimed = true
		return true, unclaimed
	}
	select {
	case o.wake <- struct{}{}:
	default:
	}
	return true, false
}

// charge changes what the stream holds of the budget. mu is held.
func (o *outbox) charge(cost int64) {
	if cost != 0 {
		o.held += cost
		o.budget.used.Add(cost)
	}
}

// unsent returns what the stream holds of the budget.
func (o *outbox) unsent() int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.held
}

// holds says whether more than limit bytes wait, or more than half of the stream's share, so that another chunk may
// not fit. If so, the take that makes room will say it.
func (o *outbox) holds(limit int64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed || o.bytes <= limit && o.roomForChunk() {
		return false
	}
	o.refused, o.low = true, limit/2
	return true
}

func (o *outbox) roomForChunk() bool { return o.held <= o.budget.share()/chunksPerShare }

func (o *outbox) grow() {
	ring := make([]item, max(1, 2*len(o.ring)))
	for i := range o.n {
		ring[i] = o.ring[(o.head+i)%len(o.ring)]
	}
	o.ring, o.head = ring, 0
}

// taken is what a take has found.
type taken struct {
	answers  int  // to requests, whose places are free again
	drained  bool // the stage waits for room and there is some again
	repaid   bool // bytes were returned to an overdrawn budget, for which scans may be waiting
	laziness      // of the last message
}

// take appends the first messages to to: at most about bytesMax bytes, but at least one message. When it finds
// none, the stream is unclaimed.
func (o *outbox) take(to []Message, bytesMax int64) ([]Message, taken) {
	var t taken
	o.mu.Lock()
	defer o.mu.Unlock()
	t.repaid = o.sending > 0 && o.budget.overdrawn()
	o.charge(-o.sending)
	o.sending = 0
	if o.n == 0 {
		t.drained = o.refused && !o.closed
		o.claimed, o.refused = false, false
		return to, t
	}
	events := 0
	for bytes := int64(0); o.n > 0 && bytes < bytesMax && !t.lazy; o.n-- {
		it := &o.ring[o.head]
		to, t.laziness = append(to, it.Message), it.laziness
		bytes += int64(messageOverhead*len(it.Heads) + it.Bytes)
		if it.control {
			t.answers++
		} else {
			o.messages -= len(it.Heads)
			o.bytes -= int64(it.Bytes)
			o.sending += it.cost
			events += it.Count
		}
		*it = item{}
		if o.head++; o.head == len(o.ring) {
			o.head = 0
		}
	}
	o.events -= events
	o.pending.Add(-int64(events))
	if o.refused && o.messages <= o.messagesMax/2 && o.bytes <= o.low && o.roomForChunk() {
		o.refused, t.drained = false, true
	}
	if o.n == 0 && len(o.ring) > outboxKept {
		o.ring, o.head = nil, 0
	}
	return to, t
}

// close discards what waits and everything that comes. False: it was closed before.
func (o *outbox) close() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed {
		return false
	}
	o.closed, o.sending = true, 0
	o.charge(-o.held)
	o.pending.Add(-int64(o.events))
	o.ring, o.head, o.n, o.messages, o.bytes, o.events = nil, 0, 0, 0, 0, 0
	return true
}
