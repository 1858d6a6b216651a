package main

import (
	"slices"
	"testing"

	"github.com/google/pprof/profile"
)

func TestOnlyAStageWithEnoughSamplesGetsAProjection(t *testing.T) {
	sample := func(n int64, stage ...string) *profile.Sample {
		return &profile.Sample{Value: []int64{n, n * 1e7}, Label: map[string][]string{"stage": stage}}
	}
	got := costTable(&profile.Profile{Sample: []*profile.Sample{
		sample(150, "apply"), sample(50, "apply"), sample(2, "watch"), sample(100, "apply-flusher"), sample(300),
	}}, 1e6).Rows
	for _, want := range [][]string{
		{"apply", "200", "2.00", "500000"}, {"watch", "2", "0.02", "-"}, {rest, "400", "4.00", "-"},
	} {
		if row := got[slices.Index(rows, want[0])]; !slices.Equal(row, want) {
			t.Errorf("got %q, want %q", row, want)
		}
	}
}
