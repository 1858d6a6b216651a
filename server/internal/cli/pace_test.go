package cli

import (
	"runtime/debug"
	"testing"

	goruntime "runtime"
)

func TestGCPercent(t *testing.T) {
	for _, c := range []struct {
		live, scan uint64
		want       int
	}{
		{0, 0, 3200},                // nothing is known before the first collection
		{4 << 20, 2 << 20, 850},     // the next one at 38 MiB
		{32 << 20, 8 << 20, 125},    // at 72 MiB
		{128 << 20, 8 << 20, 31},    // at 168 MiB, where Go's own proportion would say 256
		{128 << 20, 128 << 20, 125}, // a little above it if all is pointers
		{1 << 40, 1 << 20, 10},
	} {
		if got := gcPercent(heap{live: c.live, scan: c.scan}); got != c.want {
			t.Errorf("gcPercent(%d, %d) = %d, want %d", c.live, c.scan, got, c.want)
		}
	}
}

func TestStacksMakeCollectionsRarer(t *testing.T) {
	for stacks, want := range map[uint64]int{0: 40, 1 << 20: 104, 4 << 20: 296, 8 << 20: 296} {
		if got := gcPercent(heap{live: 100 << 20, scan: 8 << 20, stacks: stacks}); got != want {
			t.Errorf("%d bytes of stacks: %d percent, want %d", stacks, got, want)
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
		{"hardly quiet", heap{live: 1 << 20, objects: 58 << 20, allocated: idleBytes}, true},
		{"busy", heap{live: 1 << 20, objects: 58 << 20, allocated: idleBytes + 1}, false},
	} {
		before := heap{allocated: 7 << 30}
		c.now.allocated += before.allocated
		if got := c.now.wasteful(before); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

// TestPaceFollowsTheHeap holds more and more memory and waits for the percentage to come down with it.
func TestPaceFollowsTheHeap(t *testing.T) {
	was := debug.SetGCPercent(100)
	defer debug.SetGCPercent(was)
	stop := pace(nil)
	defer stop()
	percent := func() int {
		p := debug.SetGCPercent(100)
		debug.SetGCPercent(p)
		return p
	}
	if got := percent(); got <= 100 {
		t.Fatalf("percentage of a small heap is %d", got)
	}
	held := make([]byte, 4*allocateMin)
	for percent() > 30 {
		goruntime.GC() // the finalizer follows on a goroutine of its own
	}
	goruntime.KeepAlive(held)
	for percent() <= 100 {
		goruntime.GC() // and up again when the memory is free
	}
}

func TestPaceEnds(t *testing.T) {
	was := debug.SetGCPercent(77)
	defer debug.SetGCPercent(was)
	pace(nil)()
	if got := debug.SetGCPercent(77); got != gcPercentDefault {
		t.Errorf("percentage is %d after pacing ended", got)
	}
}

func TestPaceLeavesTheEnvironmentItsWord(t *testing.T) {
	was := debug.SetGCPercent(77)
	defer debug.SetGCPercent(was)
	pace([]string{"GOGC=77"})()
	if got := debug.SetGCPercent(77); got != 77 {
		t.Errorf("percentage is %d, the environment said 77", got)
	}
}

func TestStartIsSpared(t *testing.T) {
	was := debug.SetGCPercent(77)
	defer debug.SetGCPercent(was)
	percent := func() int {
		p := debug.SetGCPercent(100)
		debug.SetGCPercent(p)
		return p
	}
	deferGC([]string{"GOGC=77"})()
	if got := percent(); got != 77 {
		t.Errorf("percentage is %d, the environment said 77", got)
	}
	end := deferGC(nil)
	if got := percent(); got*heapMin/100 != allocateStart {
		t.Errorf("percentage of a start is %d", got)
	}
	end()
	if got := percent(); got != gcPercentDefault {
		t.Errorf("percentage is %d after a start", got)
	}
	deferGC(nil)
	for percent() != gcPercentDefault {
		goruntime.GC() // the cleanup follows on a goroutine of its own
	}
}
