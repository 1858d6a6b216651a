package h2

import (
	"runtime"
	"sync"
	"sync/atomic"
)

// workers run unary handlers. A goroutine that has run one waits for the next, with the stack that it has
// grown: growing a fresh one for every call costs more than the call. Any number of calls run at once; max of
// the goroutines stay when they have no work. Streams have goroutines of their own, so that thousands of idle
// watches take none of these away.
type workers struct {
	max int

	starting atomic.Int64 // new goroutines that have not run yet: readers add, the goroutines subtract

	mu      sync.Mutex // guards below: readers that give work, workers that end it
	idle    []*worker  // the last one first: its stack is warm
	stopped bool
}

// worker is one goroutine. wake brings a call, or nil to end.
type worker struct{ wake chan *stream }

// run has a worker serve s.
func (w *workers) run(s *stream) {
	w.mu.Lock()
	n := len(w.idle) - 1
	if n < 0 {
		w.mu.Unlock()
		w.start(s)
		return
	}
	next := w.idle[n]
	w.idle = w.idle[:n]
	w.mu.Unlock()
	next.wake <- s
}

// startingMax is the number of new goroutines above which a reader yields to them.
const startingMax = 32

// start serves s on a new goroutine. A reader can start calls much faster than they are refused or served, and each
// holds a stack and a request until then.
func (w *workers) start(s *stream) {
	backlog := w.starting.Add(1)
	go w.work(s)
	if backlog > startingMax {
		runtime.Gosched()
	}
}

func (w *workers) work(s *stream) {
	w.starting.Add(-1)
	self := &worker{wake: make(chan *stream, 1)}
	for s != nil {
		s.serveUnary()
		w.mu.Lock()
		if w.stopped || len(w.idle) >= w.max {
			w.mu.Unlock()
			return
		}
		w.idle = append(w.idle, self)
		w.mu.Unlock()
		s = <-self.wake
	}
}

// stop ends the idle workers, and every other once its call is over.
func (w *workers) stop() {
	w.mu.Lock()
	idle := w.idle
	w.idle, w.stopped = nil, true
	w.mu.Unlock()
	for _, i := range idle {
		i.wake <- nil
	}
}
