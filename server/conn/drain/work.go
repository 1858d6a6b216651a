package drain

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"sluice/internal/sleep"
)

const pollInterval = 5 * time.Millisecond

// Until returns when done reports true or ctx ends.
func Until(ctx context.Context, done func() bool) {
	for !done() && sleep.For(ctx, pollInterval) {
		continue
	}
}

// group counts steps in progress. Unlike with a sync.WaitGroup, steps that begin during a wait do not prolong it.
type group struct {
	waits  atomic.Uint32 // selects the counter for new steps
	counts [2]atomic.Int64
}

// Step is work that a stop waits for.
type Step struct{ count *atomic.Int64 }

// End must be called once.
func (s Step) End() { s.count.Add(-1) }

func (g *group) begin() Step {
	count := &g.counts[g.waits.Load()%2]
	count.Add(1)
	return Step{count}
}

func (g *group) wait(ctx context.Context) {
	earlier := &g.counts[(g.waits.Load()+1)%2] // an interrupted wait has left these steps
	Until(ctx, func() bool { return earlier.Load() == 0 })
	count := &g.counts[(g.waits.Add(1)-1)%2]
	Until(ctx, func() bool { return count.Load() == 0 })
}

// Work tracks the parts of open-ended calls that end by themselves: a lease renewal, or a lock request while nobody
// else holds the lock. The zero value is ready, and safe for concurrent use.
type Work struct{ steps, handlers group }

// Begin starts a step.
func (w *Work) Begin() Step { return w.steps.begin() }

// BeginFor starts a step that ends at the call of end, or after limit.
func (w *Work) BeginFor(limit time.Duration) (end func()) {
	endStep := sync.OnceFunc(w.Begin().End)
	timer := time.AfterFunc(limit, endStep)
	return func() {
		timer.Stop()
		endStep()
	}
}

// handler is the state of a call that Work.Handle tracks. Only the call's goroutine uses it.
type handler struct {
	work *Work
	step Step
}

type handlerKey struct{}

// Handle tracks a handler, which counts as a step except during Pause. It must call end when it returns.
func (w *Work) Handle(ctx context.Context) (_ context.Context, end func()) {
	h, running := &handler{work: w, step: w.Begin()}, w.handlers.begin()
	return context.WithValue(ctx, handlerKey{}, h), func() {
		h.step.End()
		running.End()
	}
}

// Pause says that the handler of ctx waits for another client, until resume is called. It does nothing unless ctx
// comes from Work.Handle.
func Pause(ctx context.Context) (resume func()) {
	h, tracked := ctx.Value(handlerKey{}).(*handler)
	if !tracked {
		return func() {}
	}
	h.step.End()
	return func() { h.step = h.work.Begin() }
}

// WaitSteps returns when the steps that are now in progress have ended, or ctx has.
func (w *Work) WaitSteps(ctx context.Context) { w.steps.wait(ctx) }

// WaitHandlers returns when the handlers have returned, or ctx has ended. That of a cancelled lock request first
// removes its key from the lock's queue.
func (w *Work) WaitHandlers(ctx context.Context) { w.handlers.wait(ctx) }
