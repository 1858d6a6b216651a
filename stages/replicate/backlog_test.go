package replicate

import (
	"testing"

	"go.etcd.io/raft/v3/tracker"
)

// backlogEntries of function entry may be committed and not applied under smallBacklog.
const backlogEntries = 8

func smallBacklog(s *Settings) {
	s.AppendBytesMax, s.ApplyBytesMax = 2*entryBytes(entry(0)), backlogEntries*entryBytes(entry(0))
}

func (m *member) proposeEach(c *cluster, from, to uint64) {
	for id := from; id <= to; id++ {
		m.propose(c, id, id)
		c.run()
	}
}

func TestFollowerThatAppliesSlowlyHoldsFewEntries(t *testing.T) {
	c := newCluster(t, 3, smallBacklog)
	l := c.elect()
	f, term := c.others(l)[0], l.c.standing.Term
	f.slow = true
	l.proposeEach(c, 1, 100)
	c.tick(5 * l.c.set.ElectionTicks)
	if held := f.c.log.last() - f.index; held != backlogEntries+1 {
		t.Errorf("the follower holds %d entries, want %d", held, backlogEntries+1)
	}
	if state := l.c.node.Status().Progress[f.c.set.ID].State; state != tracker.StateReplicate {
		t.Errorf("the follower is in %v, so every heartbeat resends entries", state)
	}
	if len(l.values()) != 100 || f.c.standing.Term != term || f.c.standing.Leader != l.c.set.ID {
		t.Errorf("the leader has applied %d entries, and the follower sees %+v", len(l.values()), f.c.standing)
	}
	f.slow = false
	c.tick(1)
	c.agree(upTo(100))
}

func TestFollowerThatAppliesSlowlyStillVotes(t *testing.T) {
	c := newCluster(t, 3, smallBacklog)
	l := c.elect()
	f, next := c.others(l)[0], c.others(l)[1]
	f.slow = true
	l.proposeEach(c, 1, 100)
	c.isolate(l.c.set.ID)
	c.tick(10 * l.c.set.ElectionTicks)
	if !next.c.standing.Leading || f.c.standing.Leader != next.c.set.ID {
		t.Fatalf("the survivors see %+v and %+v", next.c.standing, f.c.standing)
	}
	f.slow = false
	c.tick(1)
	next.proposeEach(c, 101, 101)
	if len(f.values()) != 101 {
		t.Errorf("the follower has applied %d entries", len(f.values()))
	}
}

func TestLongUncommittedTailAdmitsANewLeadersEntries(t *testing.T) {
	c := newCluster(t, 3, smallBacklog)
	l := c.elect()
	for _, f := range c.others(l) {
		c.cut[[2]uint64{f.c.set.ID, l.c.set.ID}] = true
	}
	l.proposeEach(c, 1, 100)
	c.isolate(l.c.set.ID)
	c.tick(30 * l.c.set.ElectionTicks)
	for _, f := range c.others(l) {
		if len(f.values()) != 100 {
			t.Errorf("member %d has applied %d entries", f.c.set.ID, len(f.values()))
		}
	}
}

func TestLeaderThatAppliesSlowlyDelaysForwardedProposals(t *testing.T) {
	c := newCluster(t, 3, smallBacklog)
	l := c.elect()
	f := c.others(l)[0]
	l.slow = true
	f.proposeEach(c, 1, 20)
	c.tick(l.c.set.ElectionTicks/2 - 1)
	if len(f.values()) != backlogEntries+1 {
		t.Errorf("%d proposals have passed, want %d", len(f.values()), backlogEntries+1)
	}
	c.tick(1)
	if len(f.values()) != 20 {
		t.Errorf("%d proposals have passed a stalled leader after the delay, want all", len(f.values()))
	}
	f.proposeEach(c, 21, 30)
	l.slow = false
	c.run()
	c.agree(upTo(30))
}

func TestSlowInstallationNeedsNoSecondSnapshot(t *testing.T) {
	for elections, kept := range map[int]bool{2 * transferElections: true, installElections + 1: false} {
		s := newSnapshotScene(t)
		l, f := s.leader, s.follower
		smallBacklog(&f.c.set)
		s.loseSnapshots, f.slow = false, true
		s.send()
		index := l.index
		s.write(l, 200)
		s.tick(elections * l.c.set.ElectionTicks)
		if !kept {
			s.checkNothingKept(index)
			continue
		}
		s.write(l, 200)
		if l.c.log.offer != nil {
			t.Error("the snapshot is still on offer")
		}
		l.wants, f.slow = false, false
		s.tick(400)
		if l.wants || f.index != l.index {
			t.Errorf("another snapshot is wanted: %t; the follower is at %d of %d", l.wants, f.index, l.index)
		}
	}
}

func TestNewLeaderCommitsInItsTermWhileEveryApplyIsBehind(t *testing.T) {
	c := newCluster(t, 3, smallBacklog)
	l := c.elect()
	for _, f := range c.others(l) {
		f.slow = true
	}
	l.proposeEach(c, 1, backlogEntries+1)
	c.isolate(l.c.set.ID)
	c.tick(30 * l.c.set.ElectionTicks)
	for _, f := range c.others(l) {
		if st := f.c.standing; !f.c.applyBehind() || st.CommittedTerm <= l.c.standing.CommittedTerm {
			t.Errorf("member %d sees %+v", f.c.set.ID, st)
		}
	}
}

func TestStalledApplyDelaysNoWriteWithoutAMemoryLimit(t *testing.T) {
	c := newCluster(t, 3, func(s *Settings) { s.AppendBytesMax = 2 * entryBytes(entry(0)) })
	l := c.elect()
	c.isolate(c.others(l)[0].c.set.ID)
	c.others(l)[1].slow = true
	l.proposeEach(c, 1, 100)
	if len(l.values()) != 100 {
		t.Errorf("%d of 100 writes have committed", len(l.values()))
	}
}
