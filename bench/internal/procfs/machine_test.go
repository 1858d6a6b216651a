package procfs

import "testing"

func TestStolen(t *testing.T) {
	before := parseTicks("cpu  100 0 100 100 0 0 0 7 50 0\ncpu0 1 1 1 1 1 1 1 1 1 1\n")
	after := parseTicks("cpu  200 0 150 120 5 0 5 27 90 0\n")
	if got := after.StolenPercentSince(before); got != 10 {
		t.Errorf("%v %% stolen, want 10", got)
	}
	if got := after.BusySince(before); got != 0.875 {
		t.Errorf("a share of %v was busy, want 0.875", got)
	}
	if got := parseTicks("").StolenPercentSince(Ticks{}); got != 0 {
		t.Errorf("%v %% stolen without /proc/stat, want 0", got)
	}
}
