package tracer

import (
	"testing"
	"time"

	"sluice/tracing"
)

func TestSecondSyncIsOnTheCriticalPathOnlyIfItHeldUpTheLeader(t *testing.T) {
	const ms = int64(time.Millisecond)
	for name, c := range map[string]struct {
		from      uint64
		second    time.Duration
		committed int64
		completed bool
	}{
		"slow on the leader":  {0, 99 * time.Millisecond, 102 * ms, true},
		"slow on a follower":  {7, 99 * time.Millisecond, 102 * ms, false},
		"after a slow quorum": {0, time.Millisecond, 101 * ms, false},
	} {
		s := Story{
			Append: tracing.Stamp{Out: ms, Peer: c.from}, Persist: tracing.Stamp{In: ms, Out: 2 * ms},
			Commit: tracing.Stamp{Last: 1, Out: 102 * ms, Sync: c.second},
		}
		s.placeSecondSync()
		if completed, _ := s.completedQuorum(false); completed != c.completed || s.Commit.Out != c.committed {
			t.Errorf("%s: completed the quorum: %v, committed at %d", name, completed, s.Commit.Out)
		}
	}
}
