package apply

import (
	"testing"
	"time"
)

func TestOnlyCompactionsInCloseSuccessionAreABurst(t *testing.T) {
	var b burst
	for i, step := range []struct {
		at                     time.Duration
		compacted, bytes, want int64
	}{
		{0, 10, 100, 0},
		{time.Second, 10, 1 << 30, 0}, // however much is written during one compaction
		{time.Minute, 20, 1 << 30, 0}, // or until the next one, at the cluster's own pace
		{time.Minute, 20, 100, 0},
		{time.Minute + time.Second, 30, 10, 110},
		{time.Minute + 2*time.Second, 40, 1, 111},
	} {
		if got := b.note(int64(step.at), step.compacted, step.bytes); got != step.want {
			t.Errorf("step %d: a burst of %d bytes, want %d", i, got, step.want)
		}
	}
}
