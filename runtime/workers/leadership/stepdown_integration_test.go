//go:build integration || long

package leadership

import (
	"slices"
	"testing"
	"time"
)

// For every condition of a leader and its two peers, the successor is the better peer, unless that one would have to
// hand over itself. It makes no difference if the peers' announcements are out of date.
func TestUnfitLeaderChoosesTheFittestSuccessor(t *testing.T) {
	worstSuccessor := map[condition]condition{
		healthy: -1, lowSpace: -1, slowDisk: criticalSpace, criticalSpace: slowDisk, fenced: criticalSpace,
	}
	for own, worst := range worstSuccessor {
		for second := range fenced + 1 {
			for third := range fenced + 1 {
				for _, stale := range []bool{false, true} {
					actual := []condition{second, third}
					l := leader{own: own, peers: []time.Duration{0, 0}, announced: slices.Clone(actual), actual: actual}
					best := min(second, third)
					if stale {
						clear(l.announced)
						best = max(best, slowDisk) // that alone is no reason to choose again
					}
					got := l.firstSuccessor(t)
					if (got == 0) != (min(second, third) > worst) || got != 0 && actual[got-2] > best {
						t.Errorf("leader in condition %d, peers in %v, stale %t: successor %d", own, actual, stale, got)
					}
				}
			}
		}
	}
}
