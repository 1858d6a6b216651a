package stalls

import (
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/bench/report/term"
)

func TestRandomStallsAreSeededAndIndependent(t *testing.T) {
	const pairs = 4000
	var noQuorum time.Duration
	for pair := range pairs {
		s := randomSchedule(1, pair)
		var stalled [memberCount]time.Duration
		for _, st := range s.stalls {
			stalled[st.role] += min(st.length, s.length-st.at)
		}
		if want := s.length / 20; stalled != [memberCount]time.Duration{want, want, want} {
			t.Fatalf("the volumes stall for %v, want %v each", stalled, want)
		}
		noQuorum += s.withoutQuorum()
	}
	if share := noQuorum.Seconds() / (pairs * randomTurn.Seconds()); share < 0.0065 || share > 0.0085 {
		t.Errorf("two volumes stall together for %.4f of the time, want about 0.0073", share)
	}
	first := randomSchedule(1, 0).stalls
	if !slices.Equal(first, randomSchedule(1, 0).stalls) || slices.Equal(first, randomSchedule(2, 0).stalls) {
		t.Error("the seed does not decide the stalls")
	}
}

// A median over the pairs would hide the one bad turn.
func TestOneBadTurnDecidesThePercentile(t *testing.T) {
	turnOf := func(took time.Duration) turn { return turn{samples: []sample{{took: took}}} }
	sides := [2][]turn{slices.Repeat([]turn{turnOf(5)}, 20), slices.Repeat([]turn{turnOf(50)}, 20)}
	sides[0][0] = turnOf(50)
	if got, want := tailRatio(sides, func(sample) bool { return true }), "1.00 (0.10-1.00)"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestSingleStallCountsOnlyCallsThatCouldWaitForIt(t *testing.T) {
	const ms = time.Millisecond
	st := stall{role: 1, at: 300 * ms, length: 600 * ms}
	samples := []sample{
		{kind: put, role: 1, due: 290 * ms, took: 700 * ms},
		{kind: put, role: 1, due: 300 * ms, took: 600 * ms},
		{kind: put, role: 1, due: 400 * ms, took: 2 * ms, failed: true},
		{kind: put, role: 1, due: 850 * ms, took: 50 * ms},
		{kind: read, role: 0, due: 400 * ms, took: 3 * ms},
	}
	var text strings.Builder
	printRow := startSingleTable(term.NewWriter(&text))
	text.Reset()
	reportSingle(printRow, "follower", "Sluice", st, []turn{{samples: samples}})
	want := "follower Sluice itself 1/2 0/0 0/0 0/0 1 600.0 0/1 " +
		"follower Sluice others 0/0 0/1 0/0 0/0 0 3.0 0/1"
	if got := strings.Join(strings.Fields(text.String()), " "); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
