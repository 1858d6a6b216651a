//go:build integration || long

package soak

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// sample is the survivor's use of each resource, by name.
type sample map[string]float64

// resource counts as flat if it grows by at most slack plus a fraction of its size.
type resource struct {
	name            string
	slack, fraction float64
	// quantile selects the sample that stands for a quarter of the run. It is 0, the lowest, for what idle peer
	// connections hold: a fault adds some, and they stay until that peer restarts.
	quantile float64
}

var resources = []resource{
	{name: "anonymous MiB", quantile: 0.5, fraction: 0.1},
	{name: "heap MiB", quantile: 0.5, fraction: 0.1},
	{name: "descriptors", slack: 3},
	{name: "goroutines", slack: 5},
	{name: "series", quantile: 0.5, fraction: 0.03}, // a series appears when it first counts something
}

// flat compares the second and the last quarter of the run.
func (r resource) flat(samples []sample) (summary string, _ error) {
	var levels [4]float64
	if len(samples) < len(levels) {
		return "", errors.New("too few samples")
	}
	summary = r.name + ", lowest/median/highest of each quarter:"
	for i := range levels {
		var values []float64
		for _, s := range samples[i*len(samples)/4 : (i+1)*len(samples)/4] {
			values = append(values, s[r.name])
		}
		slices.Sort(values)
		levels[i] = values[int(r.quantile*float64(len(values)))]
		summary += fmt.Sprintf(" %.4g/%.4g/%.4g", values[0], values[len(values)/2], values[len(values)-1])
	}
	if levels[1] == 0 || levels[3] > levels[1]*(1+r.fraction)+r.slack {
		return summary, errors.New(summary)
	}
	return summary, nil
}

// seriesOf returns the series that mention a member's ID. Those of slow requests keep a bounded number of IDs.
func seriesOf(id uint64, series []string) []string {
	hex := fmt.Sprintf("%x", id)
	return slices.DeleteFunc(slices.Clone(series), func(name string) bool {
		return !strings.Contains(name, hex) || strings.HasPrefix(name, "sluice_slow_request")
	})
}

func TestOnlyLastingGrowthIsALeak(t *testing.T) {
	for name, c := range map[string]struct {
		value func(window int) int
		flat  bool
	}{
		"warm-up":                  {func(w int) int { return min(w, 15) * 10 }, true},
		"sawtooth":                 {func(w int) int { return 50 + w%3*20 }, true},
		"final spike":              {func(w int) int { return 50 + w/58*500 }, true},
		"one for each replacement": {func(w int) int { return 50 + w/5 }, false},
		"not measured":             {func(int) int { return 0 }, false},
	} {
		for _, r := range resources {
			var samples []sample
			for w := range 60 {
				samples = append(samples, sample{r.name: float64(c.value(w))})
			}
			if summary, err := r.flat(samples); (err == nil) != c.flat {
				t.Errorf("%s: %s: want flat=%v", name, summary, c.flat)
			}
		}
	}
}

func TestOneLeakedSeriesIsFound(t *testing.T) {
	series := []string{`depth{mailbox="peer-abc123-log"}`, `sent{To="def456"}`}
	if got := seriesOf(0xabc123, series); !slices.Equal(got, series[:1]) {
		t.Errorf("got %v, want %v", got, series[:1])
	}
}
