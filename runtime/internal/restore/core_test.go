package restore

import (
	"math/rand/v2"
	"testing"
	"time"
)

const defaultBump = 1_000_000_000

// restoreInTurn restores twelve clusters, each of which is the source of the next and takes writes at the given rate.
// Each source is restored twice, and the second revision must exceed what the first cluster has reached.
func restoreInTurn(t *testing.T, rng *rand.Rand, source int64, now time.Time, writesPerSecond, limit int64) {
	t.Helper()
	for range 12 {
		seconds := 1 + rng.Int64N(1<<rng.IntN(24))
		first := byClock(source+defaultBump, now)
		now = now.Add(time.Duration(seconds) * time.Second)
		again, reached := byClock(source+defaultBump, now), first+seconds*writesPerSecond
		if first < source+defaultBump || again <= reached || again >= limit {
			t.Fatalf("from %d, a restore gives %d, and %d s later, at %v, %d", source, first, seconds, now, again)
		}
		source = reached
	}
}

func newYear(year int) time.Time { return time.Date(year, time.January, 1, 0, 0, 0, 0, time.UTC) }

func TestALaterRestoreStartsAboveAnEarlierOneFromTheSameSource(t *testing.T) {
	for seed := range uint64(1000) {
		rng := rand.New(rand.NewPCG(seed, 0))
		restoreInTurn(t, rng, rng.Int64N(1<<40), newYear(2027+rng.IntN(28)), 33_000, 1e14)
	}
}

func TestRestoresOfAnOrdinarySourceStayAheadOfAHundredThousandWritesASecondForThirtyYears(t *testing.T) {
	for year := 2027; year <= 2057; year++ {
		first, later := byClock(defaultBump, newYear(year)), byClock(defaultBump, newYear(year).Add(time.Hour))
		if later-first < 3600*100_000 {
			t.Errorf("in %d, an hour takes the revision from %d to %d", year, first, later)
		}
	}
}

func TestRestoredRevisionHasAtMostFourteenDigitsWhateverTheClockSays(t *testing.T) {
	for _, year := range []int{1, 1970, 2025, 2027, 2057, 2100, 9999} {
		revision := int64(1)
		for range 100 {
			next := byClock(revision+defaultBump, newYear(year))
			if next < revision+defaultBump || next >= 1e14 {
				t.Fatalf("in %d, a restore takes the revision from %d to %d", year, revision, next)
			}
			revision = next
		}
	}
}

func TestSourceWithMoreDigitsKeepsItsClock(t *testing.T) {
	for seed := range uint64(1000) {
		rng := rand.New(rand.NewPCG(seed, 0))
		now := newYear(2027 + rng.IntN(50))
		restoreInTurn(t, rng, now.UnixMicro()-rng.Int64N(1<<rng.IntN(48)), now, 100_000, 1<<53)
	}
}

func TestRestoreWithoutAListingStartsAboveSevenEarlierOnes(t *testing.T) {
	for _, year := range []int{2027, 2057, 2100} {
		now, reached := newYear(year), int64(1)
		for range 7 {
			reached = byClock(reached+defaultBump, now)
		}
		got := byClock(estimateUsed(1, now)+defaultBump, now)
		if got <= reached || got > plainMax {
			t.Errorf("in %d, it starts at %d after %d", year, got, reached)
		}
	}
}

func TestRestoresAfterAnEstimateStillGrowWithTheTime(t *testing.T) {
	now := newYear(2027)
	source := estimateUsed(1, now)
	for i := range 7 {
		first, again := byClock(source+defaultBump, now), byClock(source+defaultBump, now.Add(time.Second))
		if again-first < 33_000 {
			t.Fatalf("restore %d gives %d, and a second later %d", i, first, again)
		}
		source = first
	}
}
