// Package courtesy lets long work - a scan, a copy, a large answer - give way to short requests.
//
// Go's scheduler knows no priorities. With all cores busy, each of the half dozen goroutines that a request
// passes through waits behind whatever runs, up to 10 ms; and a core that gives way after every tenth of a
// millisecond is still a core less. So long work does two things. It lets others in often, which costs nothing
// where nobody waits. And while requests keep coming it rests for as long as it works: it takes twice as long
// then, and they find a core. A member that nobody asks for anything works on at full speed.
//
// A large response rests much less, because a client is waiting for it too. With four cores or more, nothing rests:
// requests find another core, and a rest would only leave this one idle.
package courtesy

import (
	"runtime"
	"sync/atomic"
	"time"
)

const (
	// stint is how long work goes on between two rests, the time that others had meanwhile included.
	stint = time.Millisecond
	// A response yields after responseSlice of its own work, and rests after responseStint.
	responseSlice, responseStint = 500 * time.Microsecond, 16 * time.Millisecond
	// rest is what the runtime makes of a shorter sleep too, when a core has nothing to do.
	rest = time.Millisecond
	// recent is how long ago a request may have been for its kind to count as still coming.
	recent = 2 * time.Millisecond
	// restingCoresMax is the largest GOMAXPROCS at which work rests.
	restingCoresMax = 3
)

// Requests knows whether short requests are coming. Any number of goroutines use it. A nil one says no.
type Requests struct {
	count func() uint64 // of requests so far, or of something that goes with them
	seen  atomic.Uint64
	at    atomic.Int64 // when seen changed, in nanoseconds since base
	base  time.Time
}

// Watch makes a Requests from a counter that grows with every short request, or with every batch of them.
func Watch(count func() uint64) *Requests { return &Requests{count: count, base: time.Now()} }

// coming says whether there was a request recently, as far as those have noticed who ask.
func (r *Requests) coming(now time.Time) bool {
	since := int64(now.Sub(r.base))
	if n := r.count(); n != r.seen.Load() {
		r.seen.Store(n)
		r.at.Store(since)
		return true
	}
	return since-r.at.Load() < int64(recent)
}

// Pace is that of one piece of long work, on one goroutine.
type Pace struct {
	requests *Requests
	began    time.Time // of the stint
	resumed  time.Time // after the last yield; set only for a response
}

// Pace begins a piece of work. That of a nil Requests only lets others in.
func (r *Requests) Pace() Pace { return Pace{requests: r, began: time.Now()} }

// ResponsePace begins work that a client is waiting for, which gives way less often.
func (r *Requests) ResponsePace() Pace {
	p := r.Pace()
	p.resumed = p.began
	return p
}

// GiveWay is to be called after every tenth of a millisecond of work, roughly, and with nothing held that a
// request could wait for.
func (p *Pace) GiveWay() {
	switch {
	case p.resumed.IsZero():
		p.yield(stint)
	case time.Since(p.resumed) >= responseSlice:
		p.yield(responseStint)
		p.resumed = time.Now()
	}
}

func (p *Pace) yield(stint time.Duration) {
	runtime.Gosched()
	if p.requests == nil {
		return
	}
	now := time.Now()
	switch {
	case !p.requests.coming(now):
		p.began = now
	case now.Sub(p.began) >= stint:
		if runtime.GOMAXPROCS(0) <= restingCoresMax { // it can change, with a container's CPU limit
			time.Sleep(rest)
		}
		p.began = time.Now()
	}
}
