package rules

import (
	"testing"
	"time"

	"sluice/internal/condition"
)

func TestOnlyTheWrongClockIsReported(t *testing.T) {
	const s, ms = time.Second, time.Millisecond
	for name, c := range map[string]struct {
		peers []PeerClock
		want  string
	}{
		"alone": {},
		"ahead": {
			[]PeerClock{{"m2", 600 * s, ms}, {"m3", 601 * s, ms}},
			"The clock of m1 is 10m0s ahead of m2 and 10m1s ahead of m3.",
		},
		"one of two":       {[]PeerClock{{"m2", -5 * s, ms}}, "The clock of m1 is 5s behind m2."},
		"a peer's is off":  {peers: []PeerClock{{"m2", 600 * s, ms}, {"m3", ms, ms}}},
		"two of five are":  {peers: []PeerClock{{"m2", 9 * s, ms}, {"m3", 9 * s, ms}, {"m4", 0, ms}, {"m5", 0, ms}}},
		"a long link":      {peers: []PeerClock{{"m2", 2 * s, 4 * s}}},
		"a pause of 1 min": {peers: []PeerClock{{"m2", -30 * s, 60 * s}}},
	} {
		got := ""
		for _, found := range condition.About("1", "m1", Clock(c.peers)...) {
			got += found.Text
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
