package monitor

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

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

// A learner is promoted automatically once it has started, is active and is within the allowed lag.
func TestCaughtUp(t *testing.T) {
	learner := func(id uint64, name string) members.Member {
		return members.Member{ID: id, Name: name, IsLearner: true}
	}
	list := []members.Member{
		{ID: 1, Name: "leader"}, learner(2, "at the bound"), learner(3, "behind"), learner(4, ""),
		learner(5, "silent"),
		learner(6, "unknown to raft"), {ID: 7, Name: "voter"},
	}
	var st raft.Status
	st.ID = 1
	st.Progress = map[uint64]tracker.Progress{
		1: {Match: 100, RecentActive: true}, 2: {Match: 90, RecentActive: true}, 3: {Match: 89, RecentActive: true},
		4: {Match: 100, RecentActive: true}, 5: {Match: 100}, 7: {Match: 100, RecentActive: true},
	}
	if ids := caughtUp(list, st, 0, 10); !slices.Equal(ids, []uint64{2}) {
		t.Errorf("caught up: %d", ids)
	}
	if ids := caughtUp(list, st, 101, 10); len(ids) > 0 {
		t.Errorf("caught up with what was committed since the last tick: %d", ids)
	}
}

func TestProcessPauseIsNotADiskStall(t *testing.T) {
	const interval, limit = 100 * time.Millisecond, time.Second
	if got := observedStall(0, time.Minute, interval); got > limit {
		t.Errorf("the first check after a pause counts %v against the disk", got)
	}
	var observed time.Duration
	for write := interval; write <= 2*limit; write += interval {
		if observed = observedStall(observed, write, interval); observed != write {
			t.Fatalf("a write stalled for %v counts as %v", write, observed)
		}
	}
	if got := observedStall(observed, 0, interval); got != 0 {
		t.Errorf("a completed write counts as %v", got)
	}
}
