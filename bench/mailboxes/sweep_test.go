package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sluice/bench/internal/scenario"
	"sluice/runtime/settings"
)

func TestSizeWinsOnlyByARepeatedGain(t *testing.T) {
	for name, c := range map[string]struct {
		rates   []float64 // of the size, in a cycle; the default's is 100
		failed  int
		verdict string
		pairs   int
	}{
		"always faster":   {[]float64{110}, 0, wins, pairs},
		"one loss":        {append(slices.Repeat([]float64{110}, 7), 90), 0, wins, pairs},
		"noise":           {[]float64{130, 95}, 0, notConfirmed, 4},
		"tiny gain":       {[]float64{102}, 0, notConfirmed, pairs},
		"failed requests": {[]float64{110}, 1, notConfirmed, pairs},
	} {
		p := point{Size: "1"}
		p.confirm(func(size string) result {
			if size == settings.Default {
				return result{rate: 100}
			}
			return result{rate: c.rates[p.Pairs%len(c.rates)], failed: c.failed}
		})
		if p.Verdict != c.verdict || p.Pairs != c.pairs {
			t.Errorf("%s: got %+v, want %q after %d pairs", name, p, c.verdict, c.pairs)
		}
	}
}

func TestSweptSizesAreValid(t *testing.T) {
	for _, s := range sweptSettings() {
		spec := settings.MustLookup(s.Name)
		low, high := spec.Bounds()
		for _, size := range s.Load {
			if n, err := spec.Type.Parse(size); err != nil || n < low || n > high {
				t.Errorf("%s=%s is invalid: %v", s.Name, size, err)
			}
		}
	}
}

func TestPictureShowsTheMailboxesThatLoseMost(t *testing.T) {
	var c conditionResult
	for i, name := range []string{"apply", "persist", "propose", "watch", "expire"} {
		c.Points = append(c.Points, point{Setting: "mailbox-" + name, Size: "1", Rate: 0.5 + float64(i)/10, P99: 2})
	}
	results, picture := filepath.Join(t.TempDir(), "results"), filepath.Join(t.TempDir(), "picture")
	if err := (sweepResults{c}).save(results); err != nil {
		t.Fatal(err)
	}
	if err := draw(results, picture); err != nil {
		t.Fatal(err)
	}
	svg, err := os.ReadFile(picture)
	if err != nil || !strings.Contains(string(svg), "mailbox-watch") || strings.Contains(string(svg), "mailbox-expire") {
		t.Errorf("%v: %s", err, svg)
	}
}

func TestInterruptedSweepPrintsOnlyWhatItHasMeasured(t *testing.T) {
	swept := []scenario.Scenario[[]string]{{Name: "a", Load: []string{"1", "8"}}, {Name: "b", Load: []string{"1"}}}
	const head = "crowd (unfinished, and not saved): the defaults reach 100 puts/s with a p99 of 4 ms; runs differ by 0% " +
		"size throughput p99 failed when repeated "
	// Three runs warm up and six screen. Then a=8 is repeated.
	for runs, want := range map[int]string{5: "", 8: head + "a=1 0.5 1 0", 12: head + "a=1 0.5 1 0 b=1 0.5 1 0"} {
		var out, log strings.Builder
		measure := func(_, size string) (result, error) {
			if strings.Count(log.String(), "/s, p99 4.0 ms, 0 failed\n") == runs {
				return result{}, context.Canceled
			}
			return result{rate: map[string]float64{"1": 50, "8": 120, settings.Default: 100}[size], p99Millis: 4}, nil
		}
		r := conditionResult{Name: "crowd"}
		err := r.complete(&out, &trials{name: r.Name, log: &log, measure: measure}, swept)
		if got := strings.Join(strings.Fields(out.String()), " "); got != want || !errors.Is(err, context.Canceled) {
			t.Errorf("after %d runs: error %v\n got %s\nwant %s", runs, err, got, want)
		}
	}
}

func TestInterruptedLoadPrintsTheSizesThatHaveRun(t *testing.T) {
	var out strings.Builder
	s := scenario.Scenario[load]{Name: "puts", About: "a load", Load: load{sizes: []string{"a=1", "a=8"}}}
	err := runLoad(&out, s, 3, func(size string) (result, error) {
		if size == "a=8" {
			return result{}, context.Canceled
		}
		return result{rate: map[string]float64{defaults: 100, "a=1": 50}[size]}, nil
	})
	got := strings.Join(strings.Fields(out.String()), " ")
	if !errors.Is(err, context.Canceled) || !strings.HasPrefix(got, "puts: a load; unfinished, in round 1 of 3 ") ||
		!strings.HasSuffix(got, "defaults 100/s - - - - 0 0 a=1 0.50 (0.50-0.50) - - - - 0 0") {
		t.Errorf("error %v, output:\n%s", err, &out)
	}
}
