package archive

import (
	"testing"
	"time"

	"sluice/runtime/workers/announce"
	"sluice/stages/wire"
)

func TestAMemberThatCanContinueTheArchiveUploadsFirst(t *testing.T) {
	now := time.Unix(1000, 0)
	// The archive ends at entry 100, and the member's log has the entries from first to 200.
	withLog := func(id, first uint64) *core {
		c := &core{id: id, history: "h", backlog: backlog{archived: 100}}
		terms := []wire.TermRun{{Index: first, Term: 1}}
		c.observe([]mark{{index: 200, changed: 200, time: now.Add(-time.Second), terms: terms}})
		return c
	}
	beside := func(id uint64, peer announce.Archive, later time.Duration) cluster {
		peers := map[uint64]announce.Archive{id: peer}
		return cluster{now: now.Add(later), leader: 1, members: 2, ready: true, peers: peers}
	}
	leader, follower := withLog(1, 150), withLog(2, 1)
	if leader.chosen(beside(2, follower.status(now), 0)) || !follower.chosen(beside(1, leader.status(now), 0)) {
		t.Error("the follower has the backlog, but no precedence")
	}
	for name, peer := range map[string]announce.Archive{
		"lacks the backlog too": withLog(2, 160).status(now), "is stuck at the archive's end": {History: "h", Index: 100},
	} {
		if in := beside(2, peer, 0); !leader.chosen(in) || !leader.baseDue(in) {
			t.Errorf("the leader waits for a follower that %s", name)
		}
	}

	failing := follower.status(now)
	failing.Failing, leader.waitingSince = true, now
	if in := beside(2, failing, retryDelayMax); !leader.chosen(in) || leader.baseDue(in) {
		t.Error("the leader starts a new chain before the follower has retried")
	}
	if !leader.baseDue(beside(2, failing, 2*retryDelayMax)) {
		t.Error("the leader goes on waiting for a follower that keeps failing")
	}
}
