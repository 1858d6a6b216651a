// Package loop is the load generator of every benchmark: an open loop, a closed loop, and the count of their calls.
//
// In an open loop, each call is due at a time that does not depend on earlier responses. In a closed loop, a client's
// next call is due when its previous one has ended.
//
// Latency always counts from when a call was due, so a stall shows in every call that it delays. A call that fails is
// counted, and its latency lasts until the failure.
package loop

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"
)

// Plan says when calls are due, and when a loop ends.
type Plan struct {
	// Rate is the number of calls that are due per second. With 0, the loop is closed.
	Rate float64
	// Start is when the first call of an open loop is due. The default is at once.
	Start time.Time
	// InFlight is the number of clients, which each make one call at a time. With 0, a closed loop has one, and an open
	// loop as many as it needs.
	InFlight int

	Calls int             // the most that are made; 0 is no limit
	Until time.Time       // no call is due from then on; zero is no limit
	Done  <-chan struct{} // once it is closed, a client sends at most the call that it has found due

	// Tolerant keeps the loop running after a call has failed.
	Tolerant bool
}

// Call is one call of a loop.
type Call struct {
	N    int // its position in the loop, from 0
	Slot int // its client, from 0; calls in flight have different slots
	Due  time.Time
}

// Due returns when call n is due, given that a client is free at the time now. It returns false if the loop has ended.
func (p Plan) Due(n int, now time.Time) (time.Time, bool) {
	if closed(p.Done) {
		return now, false
	}
	due := now
	if p.Rate > 0 {
		due = p.Start.Add(time.Duration(math.Round(float64(n) * float64(time.Second) / p.Rate)))
	}
	return due, (p.Calls == 0 || n < p.Calls) && (p.Until.IsZero() || due.Before(p.Until))
}

// Run makes the calls with send, and returns when none is in flight. record, unless nil, gets each outcome on the
// goroutine of its client, which it may delay. The error is the cause of ctx or, unless p.Tolerant, the first failure.
func (p Plan) Run(ctx context.Context, send func(context.Context, Call) error, record func(Outcome)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if p.Start.IsZero() {
		p.Start = time.Now()
	}
	do := func(c Call) {
		err := send(ctx, c)
		if record != nil {
			record(Outcome{Call: c, Ended: time.Now(), Err: err})
		}
		if err != nil && !p.Tolerant {
			cancel(err)
		}
	}
	if p.InFlight > 0 || p.Rate == 0 {
		p.runClients(ctx, do)
	} else {
		Open[Call]{Schedule: &steady{plan: p}, Done: p.Done}.Run(ctx, func(slot int, c Call) {
			c.Slot = slot
			do(c)
		})
	}
	return context.Cause(ctx)
}

// runClients gives each call to the first client that is free.
func (p Plan) runClients(ctx context.Context, do func(Call)) {
	var next atomic.Int64
	var clients sync.WaitGroup
	for slot := range max(p.InFlight, 1) {
		clients.Go(func() {
			for {
				n := int(next.Add(1)) - 1
				due, ok := p.Due(n, time.Now())
				if !ok || !await(ctx, p.Done, due) {
					return
				}
				do(Call{N: n, Slot: slot, Due: due})
			}
		})
	}
	clients.Wait()
}

// await waits for the time due. It returns false if ctx ends, or if done is closed before that time.
func await(ctx context.Context, done <-chan struct{}, due time.Time) bool {
	if wait := time.Until(due); wait > 0 {
		select {
		case <-time.After(wait):
		case <-ctx.Done():
		case <-done:
		}
	}
	return ctx.Err() == nil && time.Until(due) <= 0
}

// steady is a Plan as a Schedule.
type steady struct {
	plan Plan
	next Call
}

func (s *steady) Next() (due time.Time, ok bool) {
	s.next.Due, ok = s.plan.Due(s.next.N, time.Now())
	return s.next.Due, ok
}

func (s *steady) Take() Call {
	c := s.next
	s.next.N++
	return c
}
