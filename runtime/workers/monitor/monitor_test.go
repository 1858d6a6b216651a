package monitor

import (
	"testing"
	"time"

	"sluice/stages/apply/members"
)

// The cluster version follows the lowest member version and a requested downgrade.
//
// Rule: contract/disk-and-peer.md section 6.2.
func TestNextVersion(t *testing.T) {
	v := func(minor int) members.Version { return members.Version{Major: 3, Minor: minor} }
	down := members.Downgrade{TargetVersion: "3.6.0", Enabled: true}
	for i, c := range []struct {
		current   string
		downgrade members.Downgrade
		lowest    members.Version
		all       bool
		want      string
	}{
		{"", members.Downgrade{}, v(7), true, "3.7.0"},
		{"", members.Downgrade{}, v(7), false, "3.0.0"},
		{"3.0.0", members.Downgrade{}, v(7), true, "3.7.0"},
		{"3.6.0", members.Downgrade{}, v(7), true, "3.7.0"},
		{"3.6.0", members.Downgrade{}, v(7), false, ""},
		{"3.6.0", members.Downgrade{}, v(6), true, ""},
		{"3.7.0", members.Downgrade{}, v(6), true, ""},
		{"2.7.0", members.Downgrade{}, v(7), true, ""},
		{"3.7.0", down, v(7), true, "3.6.0"},
		{"3.7.0", down, v(7), false, ""},
		{"3.7.0", down, v(6), true, ""},
		{"3.6.0", down, v(7), true, ""},
		{"3.7.0", members.Downgrade{TargetVersion: "3.5.0", Enabled: true}, v(7), true, ""},
	} {
		if got := nextVersion(c.current, c.downgrade, c.lowest, c.all); got != c.want {
			t.Errorf("case %d, %+v: %q", i, c, got)
		}
	}
}

func TestProcessPauseIsNotADiskStall(t *testing.T) {
	const interval, limit = 100 * time.Millisecond, time.Second
	if got := observedStall(0, time.Minute, interval); got > limit {
		t.Errorf("the first check after a pause counts %v against the disk", got)
	}
	var observed time.Duration
	for write := interval; write <= 2*limit; write += interval {
		observed = observedStall(observed, write, interval)
		if observed != write {
			t.Fatalf("a write stalled for %v counts as %v", write, observed)
		}
	}
	if got := observedStall(observed, 0, interval); got != 0 {
		t.Errorf("a completed write counts as %v", got)
	}
}
