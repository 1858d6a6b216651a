package latency

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"sluice/bench/stats"
	"sluice/tests/testkit/bubble"
)

// wholeTraces stands in for a collector that has this many.
type wholeTraces int

func (*wholeTraces) Reset(time.Duration)                          {}
func (*wholeTraces) Drain(context.Context) error                  { return nil }
func (w *wholeTraces) Totals(uint8) (whole, spans, bytes float64) { return float64(*w), 0, 0 }

func TestEveryServerGetsTheSamePause(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for _, c := range []struct{ expected, delivered int }{{0, 0}, {2, 2}, {2, 1}} {
			sink, began := new(wholeTraces), time.Now()
			p, err := latencyLoad{members: 3}.window(t.Context(), sink, c.expected, func() (slice, error) {
				*sink = wholeTraces(c.delivered)
				return slice{}, nil
			})
			if err != nil || time.Since(began) != latencyPause || p.saturated != (c.delivered < c.expected) {
				t.Errorf("%+v: got %v, %v after %v", c, p, err, time.Since(began))
			}
		}
	})
}

// sliceOf returns a slice with 100 requests of each duration.
func sliceOf(durations ...time.Duration) slice {
	s := slice{latency: &stats.Histogram{}}
	for i := range 100 * len(durations) {
		s.latency.Record(int64(durations[i%len(durations)]))
	}
	return s
}

func TestServersTakeTurnsUntilTheyHaveTheirRequestsOrSaturate(t *testing.T) {
	l, made := latencyLoad{rates: []int{60, 120, 240}, duration: time.Second, requests: 600}, map[string]int{}
	got, err := l.alternate([]string{"Sluice", "etcd"}, 1, func(server string, rate int) (slice, error) {
		made[server]++
		s := sliceOf(2 * time.Millisecond)
		s.saturated = made[server] == 1 || server == "etcd" && rate == 120
		return s, nil
	})
	want := [][]string{
		{"60", "2 / 2", "2 / 2", "-", "1.00 / 1.00"}, {"120", "2 / 2", "saturated", "-", "-"},
		{"240", "2 / 2", "saturated", "-", "-"},
	}
	if rows := got.table(l.rates).Rows; err != nil || !slices.EqualFunc(rows, want, slices.Equal) {
		t.Errorf("got %q, %v; want %q", rows, err, want)
	}
	n := []int{len(got["Sluice"][60]), len(got["etcd"][60]), len(got["etcd"][120])}
	if !slices.Equal(n, []int{10, 10, 2}) {
		t.Errorf("got %v slices", n)
	}
}

func TestTheIntervalOfTheTailUsuallyIncludesTheTrueRatio(t *testing.T) {
	rng, misses := rand.New(rand.NewPCG(1, 2)), 0
	draw := func(scale float64) (s series) {
		for range 20 {
			one, pace := sliceOf(), scale*(1+rng.Float64()) // a whole slice can be slow
			for range 500 {
				one.latency.Record(int64(pace * rng.ExpFloat64()))
			}
			s = append(s, one)
		}
		return s
	}
	for range 10 {
		_, low, high := stats.TailRatio(draw(1e6).latencies(), draw(2e6).latencies())
		if high > 0.7 || low < 0.35 {
			t.Errorf("the interval from %.2f to %.2f is too wide", low, high)
		} else if low > 0.5 || high < 0.5 {
			misses++
		}
	}
	if misses > 2 {
		t.Errorf("%d of 10 intervals miss the ratio", misses)
	}
}
