package restore

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

// restoreInTurn restores twelve clusters, each of which is the source of the next and takes writes at the given rate.
// Each source is restored twice, and the second revision must exceed what the first cluster has reached.
func restoreInTurn(t *testing.T, rng *rand.Rand, source int64, now time.Time, writesPerSecond, limit int64) {
	t.Helper()
	for range 12 {
		seconds := 1 + rng.Int64N(1<<rng.IntN(24))
		first := NextRevision(source, now)
		now = now.Add(time.Duration(seconds) * time.Second)
		again, reached := NextRevision(source, now), first+seconds*writesPerSecond
		if first <= source || again <= reached || again >= limit {
			t.Fatalf("from %d, a restore gives %d, and %d s later, at %v, %d", source, first, seconds, now, again)
		}
		source = reached
	}
}

func newYear(year int) time.Time { return time.Date(year, time.January, 1, 0, 0, 0, 0, time.UTC) }

func TestALaterRestoreStartsAboveAnEarlierOneFromTheSameSource(t *testing.T) {
	for seed := range uint64(1000) {
		rng := rand.New(rand.NewPCG(seed, 0))
		now := newYear(2027 + rng.IntN(28))
		restoreInTurn(t, rng, rng.Int64N(1<<40), now, 33_000, 1e14)
	}
}

func TestRestoresOfAnOrdinarySourceStayAheadOfAHundredThousandWritesASecondForThirtyYears(t *testing.T) {
	for year := 2027; year <= 2057; year++ {
		first, later := NextRevision(1, newYear(year)), NextRevision(1, newYear(year).Add(time.Hour))
		if later-first < 3600*100_000 {
			t.Errorf("in %d, an hour takes the revision from %d to %d", year, first, later)
		}
	}
}

func TestRestoredRevisionHasAtMostFourteenDigitsWhateverTheClockSays(t *testing.T) {
	for _, year := range []int{1, 1970, 2025, 2027, 2057, 2100, 9999} {
		revision := int64(1)
		for range 100 {
			next := NextRevision(revision, newYear(year))
			if next <= revision || next >= 1e14 {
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

func TestAnySeriesOfRestoresRaisesTheRevision(t *testing.T) {
	for seed := range uint64(1000) {
		rng := rand.New(rand.NewPCG(seed, 0))
		now, sources := newYear(2027+rng.IntN(20)), []int64{1 + rng.Int64N(1<<40)}
		for reached := sources[0]; len(sources) < 30; {
			first := NextRevision(sources[rng.IntN(len(sources))], now)
			if first <= reached || first > plainMax {
				t.Fatalf("seed %d: revision %d follows %d", seed, first, reached)
			}
			milliseconds := 1 + rng.Int64N(1<<rng.IntN(33))
			now, reached = now.Add(time.Duration(milliseconds)*time.Millisecond), first+milliseconds*99
			sources = append(sources, first+rng.Int64N(reached-first+1))
		}
	}
}

func TestRestoresOfASourceThatIsAheadOfTheClockStillGrowWithTheTime(t *testing.T) {
	now := newYear(2030)
	for _, ahead := range []time.Duration{time.Minute, time.Hour, 50 * 24 * time.Hour} {
		source := NextRevision(1, now.Add(ahead))
		first, again := NextRevision(source, now), NextRevision(source, now.Add(time.Second))
		if first < source+marginMin || again-first < 33_000 {
			t.Errorf("from %d, a restore gives %d, and a second later %d", source, first, again)
		}
	}
}

func TestPrintedBumpGivesTheRevisionOfASoleMember(t *testing.T) {
	now := newYear(2030)
	clock := NextRevision(1, now)
	for _, source := range []int64{1, clock - 1, clock, clock + 1e11, now.UnixMicro() - 5} {
		for _, earlier := range []setAside{{}, {"member.old", source + 7}, {"member.old", source + 5e12}} {
			byClock := Config{BumpByClock: true}
			want, err := byClock.firstRevision(source, 1, earlier, now)
			if err != nil || want <= max(source, earlier.revision) {
				t.Fatalf("from %d beside %v, a sole member gets %d, %v", source, earlier, want, err)
			}
			_, refusal := byClock.firstRevision(source, 3, earlier, now)
			_, amount, _ := strings.Cut(fmt.Sprint(refusal), "--bump-revision=")
			var given Config
			if _, err := fmt.Sscanf(amount, "%d", &given.RevisionBump); err != nil {
				t.Fatalf("no bump in %v", refusal)
			}
			if got, err := given.firstRevision(source, 3, earlier, now.Add(time.Hour)); got != want || err != nil {
				t.Errorf("from %d beside %v, three members get %d, want %d: %v", source, earlier, got, want, err)
			}
		}
	}
}
