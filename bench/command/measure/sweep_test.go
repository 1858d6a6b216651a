package measure

import (
	"context"
	"io"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"sluice/bench/command/host"
	"sluice/bench/report/term"
)

func parse(args string) (*sweepOptions, error) {
	h := host.Host{Bench: "bench", Stdout: io.Discard, Getenv: func(string) string { return "" }}
	return parseSweep(context.Background(), h, strings.Fields(args))
}

func TestSweepAcceptsTheDaemonsSpellings(t *testing.T) {
	for _, axis := range []string{
		"batch-propose=1,4096", "read-budget-bytes=0,256MiB", "tune=flight-bytes=1KiB,flight-bytes=512KiB",
		"trace-slow=0,50ms", "transport=native,grpc-go",
	} {
		if o, err := parse("-vary " + axis); err != nil || len(grid(o.axes)) != 2 {
			t.Errorf("%s: %+v, error %v", axis, o, err)
		}
	}
}

func TestSweepRefuses(t *testing.T) {
	for _, args := range []string{
		"-vary x", "-vary =1", "-vary a=", "-vary a=1,,2", "-rounds 0", "-clients 0",
		"-members 0", "-workload none", "-workload all", "-ops 3 -clients 4", "more",
		"-vary batch-apply=1 -vary batch-watch=1 -vary batch-expire=1", "-vary batch-apply=1 -vary batch-apply=2",
		"-vary mailbox=1", "-vary mailbox-persist=1,none", "-vary batch-propose=0,1", "-vary tune=name=a",
		"-vary tune=flight-bytes=big", "-vary transport=native,http", "-endpoints member.invalid:1",
	} {
		if _, err := parse(args); err == nil {
			t.Errorf("%q is accepted", args)
		}
	}
}

func TestSweepConclusion(t *testing.T) {
	slow, fast, noisy := []float64{50, 52, 49}, []float64{100, 103, 99}, []float64{60, 150, 115}
	for _, c := range []struct {
		args       string
		rates      [][]float64 // the added baseline is last
		row, ended string
	}{
		{"-vary flight-bytes=1KiB,524288", [][]float64{slow, fast}, "524288 default 100 99-103",
			"costs 50 % of the throughput. To set the default, run: sluice tune flight-bytes=524288"},
		{"-vary flight-bytes=1KiB,4MiB", [][]float64{slow, fast, slow}, "512KiB default 50",
			"100 % more throughput than the default. To use it, run: sluice tune flight-bytes=4MiB"},
		{"-vary tune=flight-bytes=1KiB,flight-bytes=512KiB -sluice-flags --flight-bytes=1024", [][]float64{slow, fast},
			"flight-bytes=1KiB current", "current configuration. To use it, run: sluice tune flight-bytes=512KiB"},
		{"-vary heartbeat-interval=50,100ms", [][]float64{fast, slow}, "100ms default", "sluice --heartbeat-interval=50"},
		{"-vary mailbox-persist=1,0", [][]float64{noisy, fast}, "0 default", "no difference beyond noise"},
		{"-vary mailbox-persist=1,64", [][]float64{{102, 102}, {100, 100}}, "(+2 %)", "no difference beyond noise"},
		{"-vary mailbox-persist=1,64", [][]float64{{200}, {100}}, "One round", "Use --rounds 3 or more."},
		// Drift that slows down a whole round does not hide an effect.
		{"-vary mailbox-persist=1,64", [][]float64{{120, 61, 240}, {100, 50, 200}}, " +21 % ", "tune mailbox-persist=1"},
	} {
		o, err := parse(c.args)
		if err != nil {
			t.Fatal(err)
		}
		r := &SweepResults{Axes: o.axes, Points: grid(o.axes)}
		r.addBaseline(temporary{o})
		if len(r.all()) != len(c.rates) {
			t.Fatalf("%s: %d points, want %d", c.args, len(r.all()), len(c.rates))
		}
		for i, p := range r.all() {
			for _, rate := range c.rates[i] {
				p.Runs = append(p.Runs, Run{Rate: rate})
			}
		}
		var out strings.Builder
		w, v := term.NewWriter(&out), newVerdict(r, temporary{o})
		w.Table(v.table())
		v.print(w)
		if got := strings.Join(strings.Fields(out.String()), " "); !strings.Contains(got, c.row) ||
			!strings.HasSuffix(got, c.ended) {
			t.Errorf("%s: want %q, and %q at the end of\n%s", c.args, c.row, c.ended, out.String())
		}
	}
}

func TestASweepOfWatchersShowsWhatTheWritersLose(t *testing.T) {
	o, err := parse("-workload watch -vary mailbox-watch=1,1024")
	if err != nil {
		t.Fatal(err)
	}
	r := &SweepResults{Axes: o.axes, Points: grid(o.axes), Score: o.score()}
	for _, drift := range []float64{1, 1.1, 0.9} {
		r.Points[0].Runs = append(r.Points[0].Runs, Run{Rate: 50, P99: 440e3, Writes: &Speed{Rate: 50 * drift, P99: 350e3}})
		r.Points[1].Runs = append(r.Points[1].Runs, Run{Rate: 50, P99: 2.9e6, Writes: &Speed{Rate: 250 * drift}})
	}
	var out strings.Builder
	w, v := term.NewWriter(&out), newVerdict(r, temporary{o})
	w.Table(v.table())
	v.print(w)
	for _, want := range []string{"event p99 ms", "-80 % 350 50", " 2900 ", "costs 80 % of the throughput of writers"} {
		if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
			t.Errorf("want %q in\n%s", want, out.String())
		}
	}
}

func TestCriticalTMatchesTheTables(t *testing.T) {
	for freedom, want := range map[int]float64{1: 12.706, 2: 4.303, 3: 3.182, 6: 2.447, 15: 2.131, 120: 1.980} {
		if got := criticalT(0.05, freedom); math.Abs(got-want) > 0.001 {
			t.Errorf("%d degrees of freedom: %v, want %v", freedom, got, want)
		}
	}
}

func TestNoiseAloneRarelyYieldsADifference(t *testing.T) {
	const sweeps = 2000
	g, alarms := rand.New(rand.NewPCG(1, 2)), 0
	for range sweeps {
		rates := make([][]float64, 5)
		for p := range rates {
			for range 3 {
				rates[p] = append(rates[p], 1000*math.Exp(0.2*g.NormFloat64()))
			}
		}
		c := newContrast(rates)
		for p := range rates {
			if c.faster(p, 0) || c.faster(0, p) {
				alarms++
				break
			}
		}
	}
	if share := float64(alarms) / sweeps; share > falseAlarm || share < falseAlarm/4 {
		t.Errorf("%d false alarms in %d sweeps", alarms, sweeps)
	}
}

func TestFiguresThatTheEarlierSweepLacksAreNotShownAsZero(t *testing.T) {
	sweep := func(score string, run Run) *SweepResults {
		return &SweepResults{
			Score: score, Axes: []Axis{{Flag: "mailbox-watch", Values: []string{"1"}}},
			Points: []Point{{Values: []string{"1"}, Runs: []Run{run}}},
		}
	}
	for score, row := range map[string]string{scoreWrites: "writers puts/s - 70", scoreNodes: "steady p99 ms - -"} {
		var out strings.Builder
		sweep(score, Run{Rate: 50, Writes: &Speed{Rate: 70}}).printAgainst(term.NewWriter(&out), sweep("", Run{Rate: 40}))
		if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), row) {
			t.Errorf("want the row %q in:\n%s", row, &out)
		}
	}
}
