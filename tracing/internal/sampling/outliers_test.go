package sampling

import (
	"slices"
	"testing"
	"time"
)

// selectThree offers requests with the given durations, one per interval, and returns the durations of those selected.
func selectThree(durations []int64, interval time.Duration, final bool) []int64 {
	outliers := NewOutliers[int64](100, 0)
	var now int64
	for _, took := range durations {
		now += int64(interval)
		outliers.Offer(&took, false, took, now)
	}
	selected, _ := outliers.Select(now, 3, final)
	var got []int64
	for _, took := range selected {
		got = append(got, *took)
	}
	return got
}

func TestFinalSelectionHasARecentRequestAndThenTheSlowest(t *testing.T) {
	for final, want := range map[bool][]int64{false: {50, 40, 30}, true: {20, 50, 40}} {
		if got := selectThree([]int64{30, 50, 10, 40, 20}, 300*time.Millisecond, final); !slices.Equal(got, want) {
			t.Errorf("final %v: selected %v, want %v", final, got, want)
		}
	}
}

func TestFinalSelectionDoesNotFavorTheLastOfSeveralRecentRequests(t *testing.T) {
	want := []int64{30, 70, 60}
	if got := selectThree([]int64{70, 60, 50, 30, 20, 10}, 80*time.Millisecond, true); !slices.Equal(got, want) {
		t.Errorf("selected %v, want %v", got, want)
	}
}
