package sampling

import (
	"slices"
	"testing"
)

func TestFinalSelectionHasTheNewestRequestAndThenTheSlowest(t *testing.T) {
	for final, want := range map[bool][]int64{false: {50, 40, 30}, true: {20, 50, 40}} {
		outliers := NewOutliers[int64](100, 0)
		for now, took := range []int64{30, 50, 10, 40, 20} {
			outliers.Offer(&took, false, took, int64(now))
		}
		selected, _ := outliers.Select(5, len(want), final)
		var got []int64
		for _, took := range selected {
			got = append(got, *took)
		}
		if !slices.Equal(got, want) {
			t.Errorf("final %v: selected %v, want %v", final, got, want)
		}
	}
}
