package restore

import (
	"math/rand/v2"
	"testing"
	"time"
)

func TestALaterRestoreStartsAboveAnEarlierOneFromTheSameSource(t *testing.T) {
	const bump, writesPerSecond = 1_000_000_000, 100_000
	for seed := range uint64(1000) {
		rng := rand.New(rand.NewPCG(seed, 0))
		source, now := rng.Int64N(1<<40), time.Date(2027+rng.IntN(50), 1, 1, 0, 0, 0, 0, time.UTC)
		for range 12 { // each cluster is the source of the next
			seconds := 1 + rng.Int64N(1<<rng.IntN(24))
			first := byClock(source+bump, now)
			now = now.Add(time.Duration(seconds) * time.Second)
			again, reached := byClock(source+bump, now), first+seconds*writesPerSecond
			if first < source+bump || again <= reached || again >= 1<<53 {
				t.Fatalf("seed %d: from %d, a restore gives %d, and %d s later %d", seed, source, first, seconds, again)
			}
			source = reached
		}
	}
}
