//go:build long

package memory

import (
	"fmt"
	"testing"
)

// Under any generated load, every member's anonymous memory stays within its limit, no request fails, a killed member
// becomes ready again, and the heap returns to its size before the load, plus the caches.
func TestGeneratedLoadsStayWithinTheLimit(t *testing.T) {
	// Many clients, a slow client and a deletion just below the usable memory, a huge one, a follower that catches up.
	seeds := []uint64{37, 17, 89, 93}
	if *memorySeeds > 0 {
		seeds = nil
		for i := range *memorySeeds {
			seeds = append(seeds, *memorySeed+i)
		}
	}
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			l := generate(seed)
			t.Logf("-memory-seed %d -memory-seeds 1: %+v", seed, l)
			startTrial(t, l).run()
		})
	}
}
