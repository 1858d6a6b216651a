package watch

import (
	"context"
	"sync"
)

// Sender is who sends the responses of one stream that an outlet serves.
type Sender interface {
	// Send takes what waits with Stream.Take, and sends it, until nothing is left, or until its turn is over:
	// then it says so with Outlet.Again. It may wait for its client. What it sends may be held back until Flush.
	Send()
	// Flush sends on what was held back, that of other senders of the same group included.
	Flush()
}

// Outlet is the streams that have responses and nobody who sends them, first come first served. Its streams
// need no goroutine while they have nothing to say, and a few goroutines serve any number of them: whoever
// takes one from Next sends for it. The stage adds the streams of a batch at once, those of one group in a row,
// so that what they send can leave together.
//
// A stream stands in the outlet, or in the hands of one sender, exactly while its outbox holds something that
// nobody has found empty since. So it is in here once at most, and its responses leave in order.
type Outlet struct {
	caches sync.Map // *cache by cacheKey: the stage writes, NoteRead reads

	wake chan struct{} // capacity 1, a token means "look again"

	mu      sync.Mutex // guards below: the stage adds, senders take; held for a few instructions only
	ring    []*Stream
	head, n int
}

// NewOutlet makes an outlet. One serves the streams of any number of stages.
func NewOutlet() *Outlet { return &Outlet{wake: make(chan struct{}, 1)} }

// Next waits for a stream with something to send. The caller calls its Send, in its own time; others that wait
// in Next get the streams behind it meanwhile.
func (o *Outlet) Next(ctx context.Context) (*Stream, error) {
	for {
		if st := o.take(nil); st != nil {
			return st, nil
		}
		select {
		case <-o.wake:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// More returns the next stream if it is of the same group as st, else nil. It does not wait.
func (o *Outlet) More(st *Stream) *Stream { return o.take(st) }

func (o *Outlet) take(like *Stream) *Stream {
	o.mu.Lock()
	if o.n == 0 || like != nil && o.ring[o.head].group != like.group {
		o.mu.Unlock()
		return nil
	}
	st := o.ring[o.head]
	o.ring[o.head] = nil
	o.head = (o.head + 1) % len(o.ring)
	o.n--
	left := o.n
	if left == 0 && len(o.ring) > outletKept {
		o.ring, o.head = nil, 0
	}
	o.mu.Unlock()
	if left > 0 {
		o.look()
	}
	return st
}

// outletKept is the largest ring that an empty outlet keeps.
const outletKept = 1024

// Again puts a stream at the end, whose Send has left something.
func (o *Outlet) Again(st *Stream) { o.add(st) }

// add appends streams that have begun to have something to send.
func (o *Outlet) add(sts ...*Stream) {
	o.mu.Lock()
	if need := o.n + len(sts); need > len(o.ring) {
		ring := make([]*Stream, max(16, 2*len(o.ring), need))
		for i := range o.n {
			ring[i] = o.ring[(o.head+i)%len(o.ring)]
		}
		o.ring, o.head = ring, 0
	}
	for _, st := range sts {
		o.ring[(o.head+o.n)%len(o.ring)] = st
		o.n++
	}
	o.mu.Unlock()
	o.look()
}

func (o *Outlet) look() {
	select {
	case o.wake <- struct{}{}:
	default:
	}
}
