package measure

import (
	"strings"
	"testing"

	"sluice/bench/load/builtin"
)

func searchResult(server string, most float64, unsteady bool, p99s ...float64) *StageResults {
	found := &Replayed{Limit: 100_000, Most: most, Unsteady: unsteady}
	for _, p99 := range p99s {
		found.Paced = append(found.Paced, Paced{P50: 1000, P99: p99})
	}
	return &StageResults{Run: Run{Server: server, Replay: found}}
}

func TestSearchesSayWhenTheirDifferenceIsNoise(t *testing.T) {
	for _, c := range []struct {
		before, now float64
		unsteady    bool
		want        string
	}{
		{3, 3.5, false, "3.5 times on b, and 3 times on a. That is no difference beyond noise."},
		{3, 4.2, true, "That is no difference beyond noise."},
		{3, 4.2, false, "4.2 times on b, and 3 times on a."},
		{0, 2, false, "2 times on b. Even the recorded speed misses a p99 below 100 ms on a."},
		{0, 0, false, "Even the recorded speed misses a p99 below 100 ms on b and a."},
	} {
		got := searchResult("b", c.now, c.unsteady).growth(searchResult("a", c.before, false))
		if !strings.HasSuffix(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestTheRecordedSpeedIsComparedWithItsNoise(t *testing.T) {
	before := searchResult("a", 1, false, 8000, 9000, 8500)
	table, note := searchResult("b", 1, false, 9500, 7000, 8000).recordedPace(before)
	if !strings.Contains(note, "no difference beyond noise") || table.Rows[1][3] != "(-5.9 %)" {
		t.Errorf("similar servers: %v; %s", table.Rows, note)
	}
	table, note = searchResult("b", 1, false, 2000, 2200, 2125).recordedPace(before)
	if strings.Contains(note, "no difference") || table.Rows[0][3] != "(+0.0 %)" || table.Rows[1][3] != "-75.0 %" {
		t.Errorf("a lower p99: %v; %s", table.Rows, note)
	}
}

func TestASweepChoosesTheBestValueWithinALatency(t *testing.T) {
	r := &SweepResults{Axes: []Axis{{Flag: "mailbox-watch", Values: []string{"1", "16", "1024"}}}}
	r.Points = grid(r.Axes)
	for i, scale := range []float64{1, 2, 4} {
		for _, noise := range []float64{1, 1.01, 0.99} {
			r.Points[i].Runs = append(r.Points[i].Runs, Run{Rate: 100 * scale * noise, P99: 100_000 * scale})
		}
	}
	for limit, want := range map[float64]string{
		50_000:  "no value has a p99 within 50",
		200_000: "mailbox-watch=16 is the best value with a p99 within 200 ms",
		400_000: "the default has a p99 within 400 ms, and no such value beats it",
	} {
		v := newVerdict(r, temporary{new(sweepOptions)})
		v.p99Max = limit
		if end := v.conclude(); !strings.HasPrefix(end.result, want) || (end.command != nil) != (limit == 200_000) {
			t.Errorf("within %.0f microseconds: %+v", limit, end)
		}
	}
}

func TestAComparisonSaysHowTheLoadsDifferAndRefusesAnotherWorkload(t *testing.T) {
	got := loadsDiffer("put, 64 clients, 1 member", "put, 64 clients, 1 member; slow disk")
	if !strings.HasSuffix(got, "Before: nothing else. Now: slow disk.") {
		t.Error(got)
	}
	for name, refused := range map[string]bool{"put": false, "all": false, "get": true} {
		workloads, err := builtin.ParseWorkloads(name)
		if err == nil {
			err = (&options{workloads: workloads}).checkComparable(&StageResults{Load: "put, 64 clients"})
		}
		if (err != nil) != refused {
			t.Errorf("%s against put: %v", name, err)
		}
	}
}
