package large

import (
	"io"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/bench/internal/fleet"
	"sluice/bench/internal/host"
	"sluice/runtime/bubble"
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
		"quota --rate 0":              "must be positive",
	} {
		err := Compare(t.Context(), host.Host{Stdout: io.Discard, Stderr: io.Discard}, strings.Fields(args))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", args, err, want)
		}
	}
}

func TestServerThatSaturatesInMostRunsHasNoLatency(t *testing.T) {
	saturated := point{math.Inf(1), math.Inf(1), 0}
	got := curves{
		"Sluice": {{{1, 2, 0}, {3, 4, 0}}, {{1, 2, 0.5}, saturated}, {{9, 9, 0}, {5, 6, 0}}},
		"etcd":   {{{2, 8, 0}, saturated}, {{2, 8, 0}, saturated}, {{2, 8, 0}, {1, 1, 0}}},
	}.table([]int{100, 200}).Rows
	want := [][]string{
		{"100", "1 / 2", "2 / 8", "-", "0.50 / 0.25"}, {"200", "5 / 6", "saturated", "-", "-"},
	}
	if !slices.EqualFunc(got, want, slices.Equal) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestDisturbedRunsAreDiscarded(t *testing.T) {
	disturbed := point{50, 90, stolenPercentMax}
	got := curves{"Sluice": {{disturbed}, {disturbed}, {{1, 2, 0}}}, "etcd": {{disturbed}}}.table([]int{100}).Rows[0]
	if want := []string{"100", "1 / 2", "disturbed", "-", "-"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEveryServerGetsTheSamePause(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for _, c := range []struct{ expected, delivered int }{{0, 0}, {2, 2}, {2, 1}} {
			sink, began := &collector{traces: map[[16]byte]traceCount{}}, time.Now()
			p, err := latencyLoad{members: 3}.window(t.Context(), sink, c.expected, func() (point, error) {
				for i := range c.delivered {
					sink.traces[[16]byte{byte(i)}] = traceCount{root: true, syncs: 3}
				}
				return point{1, 2, 0}, nil
			})
			if err != nil || time.Since(began) != latencyPause || p.saturated() != (c.delivered < c.expected) {
				t.Errorf("%+v: got %v, %v after %v", c, p, err, time.Since(began))
			}
		}
	})
}

func TestSaturationNeedsTwoUndisturbedRuns(t *testing.T) {
	good, disturbed, saturated := point{1, 2, 0}, point{1, 2, 5}, point{math.Inf(1), math.Inf(1), 0}
	for _, runs := range [][]point{
		{good}, {disturbed, saturated, good}, {saturated, disturbed, saturated}, {disturbed, disturbed, disturbed},
	} {
		made := 0
		got, err := repeat(func() (point, error) {
			made++
			return runs[made-1], nil
		})
		if err != nil || made != len(runs) || got != runs[len(runs)-1] {
			t.Errorf("%v: got %v, %v after %d runs; want the last", runs, got, err, made)
		}
	}
}
