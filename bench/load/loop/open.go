package loop

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// Schedule is a series of requests at any times.
type Schedule[Request any] interface {
	// Next returns when the next request is due, or false if there is none.
	Next() (time.Time, bool)
	// Take returns that request, once it is due.
	Take() Request
}

// Open is an open loop over a schedule. For a steady rate, [Plan] is simpler.
type Open[Request any] struct {
	Schedule Schedule[Request]
	Done     <-chan struct{} // ends the schedule, but not the requests that are already due

	// InFlight limits the requests in flight, unless it is 0. Up to Backlog further ones wait, and Refuse gets the rest.
	InFlight, Backlog int
	Refuse            func(Request)
}

// Run calls send for each request when it is due, and returns when none is in flight. When ctx ends, it drops the
// backlog. Concurrent calls of send have different slots.
func (o Open[Request]) Run(ctx context.Context, send func(slot int, r Request)) {
	backlog := make(chan Request, o.Backlog)
	var unfinished atomic.Int64 // requests that wait or are in flight
	var clients sync.WaitGroup
	defer clients.Wait()
	defer close(backlog)
	for started := 0; ; {
		due, ok := o.Schedule.Next()
		if !ok || closed(o.Done) || !await(ctx, o.Done, due) {
			return
		}
		r := o.Schedule.Take()
		if o.InFlight > 0 && unfinished.Load() >= int64(o.InFlight+o.Backlog) {
			o.Refuse(r)
			continue
		}
		// A client is started only when all others are busy, so a light load keeps few stacks and buffers in use.
		if unfinished.Add(1) > int64(started) && (o.InFlight == 0 || started < o.InFlight) {
			slot := started
			started++
			clients.Go(func() {
				for r := range backlog {
					if ctx.Err() == nil {
						send(slot, r)
					}
					unfinished.Add(-1)
				}
			})
		}
		backlog <- r
	}
}

func closed(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}
