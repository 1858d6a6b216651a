package compare

import (
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/bench/command/host"
	"sluice/bench/load/fleet"
	"sluice/bench/stats"
	"sluice/tests/testkit/bubble"
)

func TestRatiosDivideSluicesMedianByEtcds(t *testing.T) {
	of := func(server string, seconds, failed float64) run {
		figures := []fleet.Figure{{Name: "s", Value: seconds}, {Name: "failed", Value: failed}}
		return run{Server: server, Figures: figures}
	}
	got := ratios([]run{of("Sluice", 1, 0), of("etcd", 8, 23141), of("Sluice", 9, 0), of("Sluice", 2, 0)}).Rows
	want := [][]string{{"s", "2", "8", "0.25"}, {"failed", "0", "23141", "-"}}
	if !slices.EqualFunc(got, want, slices.Equal) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestBadArgumentsAreNamed(t *testing.T) {
	for args, want := range map[string]string{
		"dance":                       "choose from fleet",
		"fleet --nodes many":          "invalid --nodes",
		"fleet --etcd-start-nodes 10": "requires --nodes max",
		"fleet --stop-nodes 10":       "requires --nodes max",
		"fleet --volume huge":         "choose from standard",
		"fleet --history 1h":          "--history must be",
		"fleet --pairs 0":             "--pairs must be",
		"latency --rates 200,100":     "--rates must be ascending",
		"latency --members 0":         "--members must be",
		"store --keys 10":             "--revisions must be",
		"store --cgroup /absent":      "--cgroup: cannot write",
		"store --skip join":           "requires --life",
		"store --life --skip fill":    "choose from crash",
		"store --life --orderly":      "cannot be combined",
		"idle --duration 0s":          "--duration must be",
	} {
		err := Compare(t.Context(), host.Host{Stdout: io.Discard, Stderr: io.Discard}, strings.Fields(args))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", args, err, want)
		}
	}
}

func TestEveryServerGetsTheSamePause(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for _, c := range []struct{ expected, delivered int }{{0, 0}, {2, 2}, {2, 1}} {
			sink, began := &collector{traces: map[[16]byte]traceCount{}}, time.Now()
			p, err := latencyLoad{members: 3}.window(t.Context(), sink, c.expected, func() (slice, error) {
				for i := range c.delivered {
					sink.traces[[16]byte{byte(i)}] = traceCount{root: true, syncs: 3}
				}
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
		_, low, high := tailRatio(draw(1e6), draw(2e6))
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
