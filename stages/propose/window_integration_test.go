//go:build integration || long

package propose

import (
	"testing"
	"time"
)

func TestInFlightLimitShrinksDuringAFloodWhenCommitsBecomeFast(t *testing.T) {
	overRoute(t, 40*time.Millisecond, 25<<20, func(r *route) {
		defer r.flood(40, 100<<10)()
		time.Sleep(time.Second)
		r.delay.Store(int64(time.Millisecond))
		time.Sleep(30 * time.Second) // drainAfter samples of up to 160 ms each, and a margin
		if took := r.medianOfSmallPuts(); took > 30*time.Millisecond {
			t.Errorf("a small put takes %v", took)
		}
	})
}
