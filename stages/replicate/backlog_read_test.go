package replicate

import "testing"

// A new leader serves no read until it has committed an entry of its term. That entry follows those that a follower
// with a slow apply drops, so reads wait if the quorum needs that follower.
func TestReadsAfterAnElectionWaitForANeededFollowerThatAppliesSlowly(t *testing.T) {
	c := newCluster(t, 3, smallBacklog)
	old := c.elect()
	slow, next := c.others(old)[0], c.others(old)[1]
	slow.slow = true
	old.proposeEach(c, 1, 100)
	c.isolate(old.c.set.ID)
	c.tick(10 * old.c.set.ElectionTicks)
	if !next.c.standing.Leading {
		t.Fatalf("the up-to-date survivor sees %+v", next.c.standing)
	}
	var round uint64
	readAtEveryTick := func() {
		for range next.c.set.ElectionTicks {
			round++
			next.c.read(round)
			next.turn(c)
			c.tick(1)
		}
	}
	readAtEveryTick()
	if next.round != 0 {
		t.Fatalf("a read was confirmed at index %d while the follower lacked entries", next.readIndex)
	}
	slow.slow = false
	readAtEveryTick()
	if next.round == 0 || next.readIndex < old.c.commit {
		t.Errorf("round %d was confirmed at index %d, want %d or later", next.round, next.readIndex, old.c.commit)
	}
}
