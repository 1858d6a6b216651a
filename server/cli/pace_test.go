package cli

import (
	"math"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"time"

	goruntime "runtime"
)

func TestGCPercent(t *testing.T) {
	for _, c := range []struct {
		h    heap
		want int
	}{
		{heap{}, 200}, // Go multiplies its smallest heap, so the first collection is at 8 MiB
		{heap{live: 1 << 20, scan: 1 << 20}, 225},                   // at 9 MiB
		{heap{live: 32 << 20, scan: 8 << 20}, 50},                   // at 48 MiB
		{heap{live: 32 << 20, scan: 24 << 20, stacks: 8 << 20}, 80}, // at 64 MiB: Go counts the stacks too
		{heap{live: 128 << 20, scan: 8 << 20}, 12},                  // at 143 MiB, where Go's default would say 256
		{heap{live: 128 << 20, scan: 128 << 20}, 106},
		{heap{live: 1 << 40, scan: 1 << 20}, 10},
	} {
		if got := gcPercent(c.h, 8<<20); got != c.want {
			t.Errorf("gcPercent(%+v) = %d, want %d", c.h, got, c.want)
		}
	}
}

func TestGCHeadroomFollowsObjectSizeAndMemoryLimit(t *testing.T) {
	before := heap{allocated: 1 << 30, allocations: 1000}
	for _, c := range []struct {
		live, objects, objectBytes uint64
		budget                     int64
		want                       uint64
	}{
		{32 << 20, 0, 0, 0, 2 << 20},
		{32 << 20, 5000, 100, 0, 2 << 20},
		{48 << 20, 5000, 100, 0, 16 << 20},
		{1 << 30, 5000, 100, 0, 32 << 20},
		{32 << 20, 5000, 4 << 10, 0, 8 << 20},
		{1 << 30, 10, 1 << 20, 0, 32 << 20},
		{1 << 30, 5000, 100, 30 << 20, 2 << 20},
		{1 << 30, 5000, 100, 512 << 20, 16 << 20},
		{1 << 30, 5000, 100, 1 << 40, 32 << 20},
		{3 << 20, 5000, 100, 0, 3 << 19},
		{6 << 20, 10, 1 << 20, 0, 3 << 20},
		{3 << 20, 5000, 100, 512 << 20, 16 << 20},
	} {
		h := heap{live: c.live}
		h.allocated, h.allocations = before.allocated+c.objects*c.objectBytes, before.allocations+c.objects
		if got := headroom(h, before, c.budget); got != c.want {
			t.Errorf("%+v: headroom is %d", c, got)
		}
	}
}

func TestWasteful(t *testing.T) {
	for _, c := range []struct {
		name string
		now  heap
		want bool
	}{
		{"at releaseWhenIdle", heap{live: 50 << 20, objects: 51 << 20, free: 1 << 20}, false},
		{"garbage", heap{live: 50 << 20, objects: 58 << 20}, true},
		{"left over", heap{live: 50 << 20, objects: 50 << 20, free: 8 << 20}, true},
		{"both, just below", heap{live: 50 << 20, objects: 54 << 20, free: 4<<20 - 1}, false},
		{"freed by a collection in between", heap{live: 50 << 20, objects: 40 << 20, free: 8<<20 - 1}, false},
		{"small heap", heap{live: 8 << 20, objects: 10 << 20}, true},
		{"small heap, just below", heap{live: 8 << 20, objects: 10<<20 - 1}, false},
		{"before the first collection", heap{objects: 1<<20 - 1}, false},
	} {
		if got := c.now.wasteful(); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

func TestServingMemberIsNotIdle(t *testing.T) {
	// Each letter is an interval: q is just quiet, a allocates too much, and c uses too much CPU time.
	for intervals, want := range map[string]bool{
		"q": false, "qq": true, "ccc": false, "aaa": false, "qcq": false, "qqc": false, "qqa": false, "acqq": true,
	} {
		var i idleness
		allocated, cpu, got := uint64(0), time.Duration(0), false
		for _, kind := range intervals {
			switch allocated, cpu = allocated+idleBytes, cpu+idleCPU; kind {
			case 'a':
				allocated++
			case 'c':
				cpu++
			}
			got = i.observe(allocated, cpu)
		}
		if got != want {
			t.Errorf("after %s: idle is %v, want %v", intervals, got, want)
		}
	}
}

// TestPaceFollowsTheHeap holds more and more memory and waits for the percentage to come down with it.
func TestPaceFollowsTheHeap(t *testing.T) {
	was := debug.SetGCPercent(100)
	defer debug.SetGCPercent(was)
	stop := pace(nil, heapLimit{})
	defer stop()
	percent := func() int { // reading it with SetGCPercent could overwrite the finalizer's value
		sample := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		metrics.Read(sample)
		return int(sample[0].Value.Uint64())
	}
	pointers := make([]*int, 1<<19) // a scannable heap of the size of an idle member's
	defer goruntime.KeepAlive(pointers)
	await := func(heap string, least, most int) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); ; goruntime.GC() { // a finalizer adjusts the percentage
			p := percent()
			if least <= p && p <= most {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("the percentage stays at %d with a %s heap, want %d to %d", p, heap, least, most)
			}
		}
	}
	await("small", 41, math.MaxInt)
	held := make([]byte, 8*headroomMax)
	await("large", 0, 20)
	goruntime.KeepAlive(held)
	await("freed", 41, math.MaxInt)
}

func TestPaceEnds(t *testing.T) {
	was := debug.SetGCPercent(77)
	defer debug.SetGCPercent(was)
	pace(nil, heapLimit{})()
	if got := debug.SetGCPercent(77); got != gcPercentDefault {
		t.Errorf("percentage is %d after pacing ended", got)
	}
}

func TestPaceLeavesTheEnvironmentItsWord(t *testing.T) {
	was := debug.SetGCPercent(77)
	defer debug.SetGCPercent(was)
	pace([]string{"GOGC=77"}, heapLimit{})()
	if got := debug.SetGCPercent(77); got != 77 {
		t.Errorf("percentage is %d, the environment said 77", got)
	}
}
