package fleet

import (
	"errors"
	"slices"
	"testing"

	"sluice/bench/load/builtin"
)

func TestRunningClusterIsCompactedOnlyOnRequest(t *testing.T) {
	o := Options{Period: Period, Phases: PhaseNames()}
	compacts := func() bool {
		return slices.ContainsFunc(o.phases(), func(p Phase) bool { return p.name == NameCompaction })
	}
	// The session has no connections, so a request would panic.
	err := Attach(o, new(builtin.Session), nil, nil).store.compact(t.Context(), 1)
	if compacts() || !errors.Is(err, errForeign) {
		t.Errorf("without --compact: the phase runs: %t, and a compaction gives %v", compacts(), err)
	}
	o.Compact = true
	if !compacts() {
		t.Error("--compact does not add the phase")
	}
}
