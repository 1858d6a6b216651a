package rows

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/compare"
	"sluice/bench/launch"
	"sluice/bench/load/loop"
	"sluice/bench/stats"
	"sluice/tests/testkit/bubble"
)

func TestMarksFollowTheRules(t *testing.T) {
	for name, c := range map[string]struct {
		grows        bool
		sluice, etcd [2]float64 // at N and at 10 N
		want         string
	}{
		"equal and doubled":    {false, [2]float64{1, 2}, [2]float64{1, 2}, ""},
		"costlier at N":        {false, [2]float64{2, 1}, [2]float64{1.9, 5}, "COSTLIER"},
		"costlier at 10 N":     {false, [2]float64{1, 2}, [2]float64{5, 1.9}, "COSTLIER"},
		"grows less than etcd": {false, [2]float64{1, 2.1}, [2]float64{5, 50}, "GROWS"},
		"grows with its job":   {true, [2]float64{1, 10}, [2]float64{5, 50}, ""},
		"costlier, job grows":  {true, [2]float64{1, 10}, [2]float64{5, 9}, "COSTLIER"},
		"both":                 {false, [2]float64{1, 9}, [2]float64{2, 2}, "COSTLIER GROWS"},
	} {
		r := resultOf(runs(compare.Sluice, costAtN, c.sluice[0]), runs(compare.Sluice, costAt10N, c.sluice[1]),
			runs(compare.Etcd, costAtN, c.etcd[0]), runs(compare.Etcd, costAt10N, c.etcd[1]))
		load := sized{grows: c.grows}
		if got := strings.Join(load.marks(r), " "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
		if again := shapeRow(shape{Load: load}, 1).Order(r, make([]launch.Server, 2)) != nil; again != (c.want != "") {
			t.Errorf("%s: measured again: %t", name, again)
		}
	}
}

func TestShapesAreSelectedOnceByNameOrFamily(t *testing.T) {
	chosen, err := flags.Select(allShapes(), "watch-resume,connections,connections-busy", "shape")
	var names []string
	for _, s := range chosen {
		names = append(names, s.Name)
	}
	want := []string{"watch-resume", "connections-open", "connections-busy", "connections-idle"}
	if err != nil || !slices.Equal(names, want) {
		t.Errorf("got %v, %v; want %v", names, err, want)
	}
}

// wholeTraces stands in for a collector that has this many.
type wholeTraces int

func (wholeTraces) Reset(time.Duration)                          {}
func (wholeTraces) Drain(context.Context) error                  { return nil }
func (w wholeTraces) Totals(uint8) (whole, spans, bytes float64) { return float64(w), 0, 0 }

func TestEveryServerGetsTheSamePause(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			server    string
			delivered wholeTraces
			drops     bool
		}{{compare.Etcd, 0, false}, {traced, 2, false}, {traced, 1, true}} {
			must(t, compare.Play(t.Context(), func(s *compare.Script) {
				began := time.Now()
				drops := curve{sink: c.delivered}.dropsTraces(&compare.Trial{Script: s, Server: launch.Server{Name: c.server}}, 2)
				if drops != c.drops || time.Since(began) != latencyPause {
					t.Errorf("%+v: got %t after %v", c, drops, time.Since(began))
				}
			}))
		}
	})
}

func TestServersTakeTurnsUntilTheyHaveTheirRequestsOrSaturate(t *testing.T) {
	var r compare.Result
	out := runSuite(t, func(c *compare.Comparison) {
		row := curve{members: 3, duration: time.Second, requests: 600}.row(60, 1)
		row.Servers = []launch.Server{{Name: compare.Sluice}, {Name: compare.Etcd}}
		row.Script = func(t *compare.Trial) {
			t.AddCount(turnsBehind, oneIf(t.Pair == 0 || t.Server.Name == compare.Etcd))
			t.AddCount(failedPuts, 0)
		}
		r = c.Measure(row)
		printRate(c.Out, r)
	})
	want := "60 puts a second: Put latency on 3 members measure Sluice turns behind 1 failed puts 0 " +
		"etcd is saturated: it fell behind, failed puts or dropped traces in 2 of 2 turns. 0 puts failed."
	if turns := len(r.Values(compare.Sluice, turnsBehind)); turns != 10 || oneLine(out) != want {
		t.Errorf("Sluice had %d turns, want 10; the output is:\n%s", turns, out)
	}
}

func TestTheIntervalOfTheTailUsuallyIncludesTheTrueRatio(t *testing.T) {
	rng, misses := rand.New(rand.NewPCG(1, 2)), 0
	draw := func(scale float64) (turns []*stats.Histogram) {
		for range 20 {
			calls, pace := &stats.Histogram{}, scale*(1+rng.Float64()) // a whole turn can be slow
			for range 500 {
				calls.Record(int64(pace * rng.ExpFloat64()))
			}
			turns = append(turns, calls)
		}
		return turns
	}
	for range 10 {
		_, low, high := stats.TailRatio(draw(1e6), draw(2e6))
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

func TestRandomStallsAreSeededAndIndependent(t *testing.T) {
	var noQuorum []float64
	for pair := range 4000 {
		s := randomSchedule(1, pair)
		var stalled [stallingMembers]time.Duration
		for _, st := range s.stalls {
			stalled[st.role] += min(st.length, s.length-st.at)
		}
		if want := s.length / 20; stalled != [stallingMembers]time.Duration{want, want, want} {
			t.Fatalf("the volumes stall for %v, want %v each", stalled, want)
		}
		noQuorum = append(noQuorum, s.withoutQuorum())
	}
	if share := mean(noQuorum); share < 0.0065 || share > 0.0085 {
		t.Errorf("two volumes stall together for %.4f of the time, want about 0.0073", share)
	}
	first := randomSchedule(1, 0).stalls
	if !slices.Equal(first, randomSchedule(1, 0).stalls) || slices.Equal(first, randomSchedule(2, 0).stalls) {
		t.Error("the seed does not decide the stalls")
	}
}

func TestThreeOverlappingStallsCountOnce(t *testing.T) {
	s := schedule{time.Second, []stall{{at: 0}, {at: 100 * time.Millisecond}, {at: 200 * time.Millisecond}}}
	if got := s.withoutQuorum(); math.Abs(got-0.3) > 1e-9 {
		t.Errorf("got %v, want the 0.3 s from the second stall's start to its end", got)
	}
}

func TestSingleStallCountsOnlyCallsThatCouldWaitForIt(t *testing.T) {
	const ms = time.Millisecond
	u, began := &turn{schedule: schedule{stalls: []stall{{role: 1, at: 300 * ms, length: 600 * ms}}}}, time.Now()
	u.began.Store(&began)
	record := func(kind, role int, due, took time.Duration, err error) {
		u.record(kind, role, loop.Outcome{Call: loop.Call{Due: began.Add(due)}, Ended: began.Add(due + took), Err: err})
	}
	record(kindPut, 1, 290*ms, 700*ms, nil)
	record(kindPut, 1, 300*ms, 600*ms, nil)
	record(kindPut, 1, 400*ms, 2*ms, context.DeadlineExceeded)
	record(kindPut, 1, 850*ms, 50*ms, nil)
	record(kindRead, 0, 400*ms, 3*ms, nil)
	var run compare.Run
	u.addFigures(&compare.Trial{Run: &run})
	for name, want := range map[string]float64{
		"put through it: all": 2, "put through it: waited": 1, "put through it: failed": 1,
		"put through it: longest, ms": 600, "put through the others: all": 0,
		"read through the others: all": 1, "read through the others: waited": 0,
	} {
		if got := resultOf([]compare.Run{run}).Value("", name); got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}
