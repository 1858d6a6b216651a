package faults

import (
	"maps"
	"testing"
)

func TestRowsWithOneLoadShareABaseline(t *testing.T) {
	rows := []Row{rowNamed(t, "leader-killed"), rowNamed(t, "cpu-limit"), rowNamed(t, "leader-pauses")}
	runs := map[Side]int{}
	for _, j := range (Plan{Beside: References(), Count: 2}).jobs(rows) {
		runs[j.side]++
		if j.side == Baseline && (j.row.fault != nil || j.row.millicores > 0) {
			t.Errorf("the baseline of %s has a fault", j.row.Name)
		}
	}
	want := map[Side]int{Sluice: 6, Etcd: 6, Untraced: 2, Baseline: 2}
	if !maps.Equal(runs, want) {
		t.Errorf("got %v, want %v", runs, want)
	}
	alone := Plan{Count: 1}.jobs(rows)
	if len(alone) != len(rows) {
		t.Errorf("%d runs without references, want %d", len(alone), len(rows))
	}
}
