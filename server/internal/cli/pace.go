package cli

import (
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strings"
	"sync"
	"time"

	goruntime "runtime"
)

const (
	// allocateMin is how much is allocated between two garbage collections beside what one has to scan. That is
	// small, for keys and values lie in memory without pointers, and by the proportion alone a busy member would
	// collect every few hundred requests.
	allocateMin = 32 << 20
	// stackWeight is how many bytes more may be allocated for a byte of a goroutine's stack, whose frames have to be
	// unwound one by one; allocateStacksMax bounds that.
	stackWeight, allocateStacksMax = 64, 256 << 20
	// allocateStart is how much a start may allocate before the first collection, and heapMin the heap at which Go
	// collects first, at its own percentage.
	allocateStart, heapMin = 256 << 20, 4 << 20
	// startMax is how long a start may go without one: it may wait for other members for ever.
	startMax = 10 * time.Second
	// gcPercentMin keeps a very large heap from collecting all the time.
	gcPercentMin = 10
	// gcPercentDefault is Go's own, for the time after pacing.
	gcPercentDefault = 100
	// quietBytes is what a member may allocate between two looks, quietInterval apart, and count as quiet.
	quietInterval = time.Second
	quietBytes    = 1 << 20
	// wasteMin is how much memory a quiet member gives back at once, at least.
	wasteMin = 8 << 20
)

// gcPercent is the GC percentage that lets as many bytes be allocated on top of live as a collection has to scan, and
// allocateMin more: the work of a collection then stays in proportion to what is allocated. Go's own rule takes all
// that is live, scanned or not, and a store of keys without pointers would grow to twice its size.
//
// Stacks count stackWeight times. With a thousand busy connections they are most of a collection's 40 ms, in which
// every request is slow, and hardly any of its bytes.
func gcPercent(h heap) int {
	allocate := allocateMin + h.scan + min(stackWeight*h.stacks, allocateStacksMax)
	return max(gcPercentMin, int(allocate*100/max(h.live, 1<<20)))
}

// heap is a look at the memory of the process.
type heap struct {
	live      uint64 // found by the last collection
	scan      uint64 // what a collection has to look at
	objects   uint64 // live and not yet collected
	free      uint64 // kept for use, and not given back to the kernel
	allocated uint64 // since the start
	stacks    uint64 // of scan
}

func lookAtHeap() heap {
	s := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/total:bytes"}, {Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/free:bytes"}, {Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/scan/stack:bytes"},
	}
	metrics.Read(s)
	at := func(i int) uint64 { return s[i].Value.Uint64() }
	return heap{at(0), at(1), at(2), at(3), at(4), at(5)}
}

// wasteful says that h, quiet since before, holds memory that it does not need: garbage, which without new
// allocations would stay for two minutes, and what is left over from a busier time.
func (h heap) wasteful(before heap) bool {
	return h.allocated-before.allocated <= quietBytes && h.objects-min(h.live, h.objects)+h.free >= wasteMin
}

// pacing sets the GC percentage anew after each collection. A fixed one cannot do it: what keeps a small heap
// from collecting all the time would let a large one grow to many times its size. A memory limit instead
// would make a heap that outgrows it collect without end.
type pacing struct {
	done chan struct{} // closed by stop

	mu      sync.Mutex // guards below: the finalizer goroutine and stop
	percent int        // as last set, 0 before
	stopped bool
}

// spare has a start go on without the garbage collector, for which it leaves hardly any work, up to allocateStart and
// startMax. The returned function ends that, and so does the first collection.
func spare(environ []string) (end func()) {
	if collects(environ) {
		return func() {}
	}
	debug.SetGCPercent(allocateStart / heapMin * gcPercentDefault)
	end = sync.OnceFunc(func() { debug.SetGCPercent(gcPercentDefault) })
	goruntime.AddCleanup(new(*int), func(struct{}) { end() }, struct{}{})
	time.AfterFunc(startMax, end)
	return end
}

// collects says whether the environment says how to collect.
func collects(environ []string) bool {
	return slices.ContainsFunc(environ, func(e string) bool { return strings.HasPrefix(e, "GOGC=") })
}

// pace begins pacing, unless the environment says how to collect. GOMEMLIMIT stays in force beside it. The
// returned function ends it.
func pace(environ []string) (stop func()) {
	if collects(environ) {
		return func() {}
	}
	p := &pacing{done: make(chan struct{})}
	p.collected()
	go p.rest()
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.stopped = true
		close(p.done)
		debug.SetGCPercent(gcPercentDefault)
	}
}

// rest gives memory back whenever the process has become quiet: nobody waits for the collector then.
func (p *pacing) rest() {
	tick := time.NewTicker(quietInterval)
	defer tick.Stop()
	before := lookAtHeap()
	for {
		select {
		case <-tick.C:
		case <-p.done:
			return
		}
		now := lookAtHeap()
		if now.wasteful(before) {
			debug.FreeOSMemory()
			now = lookAtHeap()
		}
		before = now
	}
}

// sentinel is an object that nothing refers to: its finalizer runs once per collection. It must hold a
// pointer, since small objects without share their memory with others and may live as long as those.
type sentinel struct{ p *pacing }

// collected follows a collection, or begins the pacing. Setting the percentage stops the world for a moment,
// so that small changes are left alone.
func (p *pacing) collected() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stopped {
		return
	}
	h := lookAtHeap()
	want := gcPercent(h)
	if diff := want - p.percent; diff > p.percent/8 || -diff > p.percent/8 {
		p.percent = want
		debug.SetGCPercent(want)
	}
	goruntime.SetFinalizer(&sentinel{p}, func(s *sentinel) { s.p.collected() })
}
