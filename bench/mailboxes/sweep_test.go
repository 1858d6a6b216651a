package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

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
