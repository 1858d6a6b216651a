package rules

import (
	"testing"
	"time"
)

func TestRepeatsAreReportedUntilTheNextIsOverdue(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		secondsAgo []int
		reported   bool
	}{
		"two":                             {[]int{2, 1}, false},
		"a fast loop":                     {[]int{63, 61, 59}, true},
		"a minute after a fast loop":      {[]int{64, 62, 60}, false},
		"a slow loop between two crashes": {[]int{900, 600, 300}, true},
		"a slow loop that has ended":      {[]int{1200, 900, 600}, false},
		"within half an hour":             {[]int{1801, 900, 1}, true},
		"farther apart":                   {[]int{1802, 900, 1}, false},
		"a clock that was ahead":          {[]int{-7200, -7210, 1}, false},
	} {
		var events []time.Time
		for _, ago := range c.secondsAgo {
			events = append(events, now.Add(-time.Duration(ago)*time.Second))
		}
		if got := Crashes(events, now); (got != nil) != c.reported {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
