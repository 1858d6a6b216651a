package cli

import (
	"runtime/debug"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func TestSoftLimitStaysAboveTheLiveHeap(t *testing.T) {
	const budget = 1 << 30
	was := debug.SetMemoryLimit(-1)
	core, logs := observer.New(zap.WarnLevel)
	l := newHeapLimit(budget, zap.New(core))
	for _, c := range []struct {
		live, want int64
		warnings   int
	}{
		{100 << 20, budget, 0},
		{1000 << 20, 1145 << 20, 0},
		{2032 << 20, 2306 << 20, 1},
		{2032 << 20, 2306 << 20, 1},
		{100 << 20, budget, 1},
	} {
		l.update(heap{live: uint64(c.live), overhead: 16 << 20})
		if got := debug.SetMemoryLimit(-1); got != c.want || logs.Len() != c.warnings {
			t.Errorf("%d MiB live: limit %d MiB and %d warnings, want %d and %d",
				c.live>>20, got>>20, logs.Len(), c.want>>20, c.warnings)
		}
	}
	l.restore()
	if got := debug.SetMemoryLimit(-1); got != was {
		t.Errorf("limit is %d afterwards, want %d", got, was)
	}
}
