package runtime

import (
	"testing"
	"time"
)

func TestProcessPauseIsNotADiskStall(t *testing.T) {
	const interval, limit = 100 * time.Millisecond, time.Second
	if got := observedStall(0, time.Minute, interval); got > limit {
		t.Errorf("the first check after a pause counts %v against the disk", got)
	}
	var observed time.Duration
	for write := interval; write <= 2*limit; write += interval {
		if observed = observedStall(observed, write, interval); observed != write {
			t.Fatalf("a write stalled for %v counts as %v", write, observed)
		}
	}
	if got := observedStall(observed, 0, interval); got != 0 {
		t.Errorf("a completed write counts as %v", got)
	}
}
