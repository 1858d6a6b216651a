package periodic

import (
	"testing"
	"time"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

func TestTickersThatFitTheGridStartOnIt(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ now, interval, want time.Duration }{
		{1030 * ms, 100 * ms, 70 * ms},
		{1030 * ms, 4 * time.Second, 70 * ms},
		{1030 * ms, 50 * ms, 20 * ms},
		{1000 * ms, 100 * ms, 0},
		{1030 * ms, 30 * ms, 0},
		{1030 * ms, 250 * ms, 0},
		{-1030 * ms, 100 * ms, 0},
	} {
		if got := untilGrid(c.now, c.interval); got != c.want {
			t.Errorf("a ticker of %v that starts at %v is delayed by %v, want %v", c.interval, c.now, got, c.want)
		}
	}
}

func TestSleepIsLengthenedToEndOnTheGrid(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const ms = time.Millisecond
		defer func(saved time.Time) { origin = saved }(origin)
		origin = time.Now().Add(-30 * ms)
		for sleep, want := range map[time.Duration]time.Duration{70 * ms: 70 * ms, 71 * ms: 170 * ms, 1000 * ms: 1070 * ms} {
			if got := OnGrid(sleep); got != want {
				t.Errorf("a sleep of %v becomes %v, want %v", sleep, got, want)
			}
		}
	})
}

func TestStopAndResetOutlastTheMoveOntoTheGrid(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Ticker)
		ticks  int
	}{
		"unchanged": {func(*Ticker) {}, 1},
		"stopped":   {(*Ticker).Stop, 0},
		"slowed":    {func(ticker *Ticker) { ticker.Reset(time.Hour) }, 0},
	} {
		bubble.Test(t, func(t *testing.T) {
			defer func(saved time.Time) { origin = saved }(origin)
			origin = time.Now().Add(-Step / 2)
			ticker := NewTicker(Step)
			defer ticker.Stop()
			c.change(ticker)
			wait.Advance(time.Minute)
			ticks := 0
			select {
			case at := <-ticker.C:
				ticks++
				if offset := at.Sub(origin) % Step; offset != 0 {
					t.Errorf("%s: the tick is %v off the grid", name, offset)
				}
			default:
			}
			if ticks != c.ticks {
				t.Errorf("%s: %d ticks wait, want %d", name, ticks, c.ticks)
			}
		})
	}
}
