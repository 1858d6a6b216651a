package cli

import (
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	goruntime "runtime"

	"sluice/internal/periodic"
)

const (
	// The headroom is at most headroomMax. It is at least headroomMin, unless that exceeds half the live heap.
	headroomMin, headroomMax = 2 << 20, 32 << 20
	// The headroom aims at headroomObjects allocations, and is at least the heap's budget divided by headroomDivisor.
	headroomObjects, headroomDivisor = 2048, 32
	// heapMin is Go's smallest heap goal at GOGC=100. It scales with the percentage.
	heapMin = 4 << 20
	// gcPercentMin keeps a very large heap from collecting all the time.
	gcPercentMin = 10
	// gcPercentDefault is Go's default, restored when pacing ends.
	gcPercentDefault = 100
	// A process is idle after idleIntervals in a row in which it allocated at most idleBytes and ran for at most idleCPU.
	// A light load allocates less than that. On a 2 GHz core, a member without requests needs half of that CPU time,
	// and one with 100 puts a second four times as much.
	idleInterval, idleIntervals = time.Second, 2
	idleBytes, idleCPU          = 1 << 20, 25 * time.Millisecond
	// wasteMin is the smallest amount of memory worth returning to the kernel. For a small heap, which is cheap to
	// collect, that amount is its live size divided by wasteDivisor.
	wasteMin, wasteDivisor = 8 << 20, 4
)

// headroom returns the allocation allowed between collections in addition to the scannable heap, which is small
// because keys and values are pointer-free. It follows the mean size of the objects allocated since before; otherwise
// each large put would cost a collection. Without a budget, a small heap gets at most half of its size, so that it
// stays small, and a large one gets headroomMax.
func headroom(h, before heap, budget int64) uint64 {
	mean := (h.allocated - before.allocated) / max(h.allocations-before.allocations, 1)
	wanted := min(max(headroomMin, mean*headroomObjects), h.live/2)
	if budget == 0 && h.live > headroomMax {
		wanted = max(wanted, h.live-headroomMax)
	}
	return min(max(wanted, uint64(budget/headroomDivisor)), headroomMax)
}

// gcPercent returns the GC percentage that allows allocating the scannable heap size plus extra bytes, which keeps GC
// work proportional to allocation. Go's rule counts all live memory, so a pointer-free store would grow to twice its
// size.
func gcPercent(h heap, extra uint64) int {
	return max(gcPercentMin, int((extra+h.scan)*100/max(h.live+h.stacks, heapMin)))
}

// heap is a sample of the process's memory statistics, in bytes.
type heap struct {
	live      uint64 // found by the last collection
	scan      uint64 // scannable
	objects   uint64 // live and not yet collected
	free      uint64 // free but not returned to the kernel
	allocated uint64 // since the start
	stacks    uint64 // the part of scan in goroutine stacks
	overhead  uint64 // of the runtime: stacks, metadata and fragmentation

	allocations uint64 // number of objects since the start
}

func readHeap() heap {
	s := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/total:bytes"}, {Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/free:bytes"}, {Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/scan/stack:bytes"},
		{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
		{Name: "/gc/heap/allocs:objects"},
	}
	metrics.Read(s)
	at := func(i int) uint64 { return s[i].Value.Uint64() }
	return heap{at(0), at(1), at(2), at(3), at(4), at(5), at(6) - min(at(6), at(7)+at(2)+at(3)), at(8)}
}

// wasteful reports whether the process holds unneeded memory: free spans, or garbage that would otherwise stay for two
// minutes.
func (h heap) wasteful() bool {
	waste := h.objects - min(h.live, h.objects) + h.free
	return waste >= min(wasteMin, max(h.live, heapMin)/wasteDivisor)
}

// idleness follows the process's totals from one interval to the next.
type idleness struct {
	allocated uint64
	cpu       time.Duration
	quiet     int // intervals in a row
}

// observe takes the totals at the end of an interval, and reports whether the process is idle.
func (i *idleness) observe(allocated uint64, cpu time.Duration) bool {
	if i.quiet++; allocated-i.allocated > idleBytes || cpu-i.cpu > idleCPU {
		i.quiet = 0
	}
	i.allocated, i.cpu = allocated, cpu
	return i.quiet >= idleIntervals
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for invalid arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// pacing recomputes the GC percentage after each collection. A fixed percentage that suits a small heap lets a large
// one grow to many times its size. It also updates the soft memory limit.
type pacing struct {
	done  chan struct{} // closed by stop
	fixed bool          // GOGC sets the percentage

	mu      sync.Mutex // guards below: the finalizer goroutine and stop
	percent int        // as last set, 0 before
	last    heap       // after the previous collection
	limit   heapLimit
	stopped bool
}

// hasGOGC reports whether the environment sets GOGC.
func hasGOGC(environ []string) bool {
	return slices.ContainsFunc(environ, func(e string) bool { return strings.HasPrefix(e, "GOGC=") })
}

// pace paces the collector until stop is called. If GOGC is set, it only maintains the limit.
func pace(environ []string, limit heapLimit) (stop func()) {
	p := &pacing{done: make(chan struct{}), fixed: hasGOGC(environ), limit: limit}
	p.collected()
	if !p.fixed {
		go p.releaseWhenIdle()
	}
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.stopped = true
		close(p.done)
		p.limit.restore()
		if !p.fixed {
			debug.SetGCPercent(gcPercentDefault)
		}
	}
}

// releaseWhenIdle returns memory to the kernel while the process is idle, when a collection delays no request.
func (p *pacing) releaseWhenIdle() {
	tick := periodic.NewTicker(idleInterval)
	defer tick.Stop()
	var idle idleness
	for {
		select {
		case <-tick.C:
		case <-p.done:
			return
		}
		if h := readHeap(); idle.observe(h.allocated, cpuTime()) && h.wasteful() {
			debug.FreeOSMemory()
			idle.cpu = cpuTime() // the collection is not load
		}
	}
}

// sentinel is an unreferenced object whose finalizer runs once per collection. It must hold a pointer: tiny
// pointer-free objects share an allocation that others can keep alive.
type sentinel struct{ p *pacing }

// collected updates the percentage. It skips small changes, because setting it briefly stops the world.
func (p *pacing) collected() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stopped {
		return
	}
	h := readHeap()
	p.limit.update(h)
	want := gcPercent(h, headroom(h, p.last, p.limit.budget))
	p.last = h
	if diff := want - p.percent; !p.fixed && max(diff, -diff) > p.percent/8 {
		p.percent = want
		debug.SetGCPercent(want)
	}
	goruntime.SetFinalizer(&sentinel{p}, func(s *sentinel) { s.p.collected() })
}
