package process

import (
	"testing"

	"github.com/prometheus/procfs"
)

func TestStolen(t *testing.T) {
	before := ticksOf(procfs.CPUStat{User: 1, System: 1, Idle: 1, Steal: 0.07, Guest: 0.5})
	after := ticksOf(procfs.CPUStat{
		User: 2, System: 1.5, Idle: 1.2, Iowait: 0.05, SoftIRQ: 0.05, Steal: 0.27, Guest: 0.9,
	})
	if got := after.StolenPercentSince(before); got != 10 {
		t.Errorf("%v %% stolen, want 10", got)
	}
	if got := after.BusySince(before); got != 0.875 {
		t.Errorf("a share of %v was busy, want 0.875", got)
	}
	if got := (Ticks{}).StolenPercentSince(Ticks{}); got != 0 {
		t.Errorf("%v %% stolen without /proc/stat, want 0", got)
	}
}
