package replicate

import (
	"testing"
	"time"
)

func TestAListenerKeepsTheShortestRoundTripOfTwoWindows(t *testing.T) {
	l := listener{until: 10 * roundTripTicks}
	l.roundTrips = [2]int64{int64(time.Hour), int64(time.Hour)}
	for _, c := range []struct {
		ticks          int
		measured, want int64
	}{{0, 5, 5}, {1, 9, 5}, {roundTripTicks, 9, 5}, {2 * roundTripTicks, 8, 8}, {l.until, 20, 20}} {
		l.measure(c.ticks, c.measured)
		if got := min(l.roundTrips[0], l.roundTrips[1]); got != c.want {
			t.Errorf("at tick %d: got %d, want %d", c.ticks, got, c.want)
		}
	}
}
