package replicate

import (
	"encoding/binary"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

// followerOf returns a member other than leader.
func (c *cluster) followerOf(leader *member) *member {
	return c.members[leader.c.set.ID%uint64(len(c.ids))+1]
}

// A candidate that led a term it had not stored could crash and lead the same term again with different entries.
func TestCandidateIsNotElectedBeforeItsVoteIsDurable(t *testing.T) {
	c := newCluster(t, 3, nil)
	leader := c.elect()
	term := leader.c.standing.Term
	candidate := c.followerOf(leader)
	candidate.stalled = true
	leader.c.transfer(candidate.c.set.ID)
	c.run()
	if candidate.c.standing.Leading || leader.c.standing.Term != term {
		t.Fatalf("with a stalled disk: candidate %+v, leader %+v", candidate.c.standing, leader.c.standing)
	}
	candidate.stalled = false
	c.run()
	if !candidate.c.standing.Leading {
		t.Errorf("after the write: candidate %+v", candidate.c.standing)
	}
}

func TestMembershipChangeIsHiddenUntilItsCommitIsDurable(t *testing.T) {
	for _, kind := range []raftpb.ConfChangeType{raftpb.ConfChangeRemoveNode, raftpb.ConfChangeUpdateNode} {
		t.Run(kind.String(), func(t *testing.T) {
			c := newCluster(t, 2, nil)
			leader := c.elect()
			c.tick(1)
			follower := c.followerOf(leader)
			leader.results = nil
			leader.change(c, confChange(7, kind, follower.c.set.ID))
			index := leader.c.log.last()
			leader.persist(c)
			leader.stalled = true
			c.run()
			c.tick(2)
			if leader.c.commit != index {
				t.Fatalf("leader's commit index = %d, want %d", leader.c.commit, index)
			}
			if leader.index >= index || follower.c.commit >= index || len(leader.results) > 0 {
				t.Fatalf("change %d is visible: leader applied %d, follower committed %d, results %v",
					index, leader.index, follower.c.commit, leader.results)
			}
			leader.stalled = false
			c.run() // no tick: the follower must not have to wait for a heartbeat
			if leader.hardState.GetCommit() != index || follower.index != index || len(leader.results) != 1 {
				t.Errorf("after the write: stored commit %d, follower applied %d, results %v",
					leader.hardState.GetCommit(), follower.index, leader.results)
			}
		})
	}
}

// If the departing leader committed its own removal and was then shut down, the survivor would wait for its vote.
func TestLastRemainingVoterCommitsTheLeadersRemoval(t *testing.T) {
	c := newCluster(t, 2, nil)
	leader := c.elect()
	survivor := c.followerOf(leader)
	leader.change(c, confChange(7, raftpb.ConfChangeRemoveNode, leader.c.set.ID))
	index := leader.c.log.last()
	leader.propose(c, 1, 3)
	c.run()
	if !survivor.c.standing.Leading || survivor.index < index || leader.index < index {
		t.Errorf("removal %d: survivor %+v applied %d, old leader applied %d",
			index, survivor.c.standing, survivor.index, leader.index)
	}
}

func TestReadIndexForAnUnknownRoundIsIgnored(t *testing.T) {
	c := newCluster(t, 3, nil)
	leader := c.elect()
	follower := c.followerOf(leader)
	follower.c.read(100)
	for _, round := range []uint64{100, 99999} {
		follower.c.receive(&raftpb.Message{
			Type: raftpb.MsgReadIndexResp.Enum(), From: new(leader.c.set.ID), To: new(follower.c.set.ID),
			Term: new(leader.c.standing.Term), Index: new(leader.c.commit),
			Entries: []*raftpb.Entry{{Data: binary.BigEndian.AppendUint64(nil, round)}},
		})
	}
	follower.turn(c)
	if follower.round != 100 {
		t.Errorf("confirmed round = %d, want 100", follower.round)
	}
}

// A follower forwards a transfer request, so one decided in an earlier term would unseat the new leader.
func TestTransferFromAnEarlierTermIsDropped(t *testing.T) {
	c := newCluster(t, 3, nil)
	old := c.elect()
	term := old.c.standing.Term
	successor := c.followerOf(old)
	old.c.transferIn(term, successor.c.set.ID)
	c.run()
	old.c.transferIn(term, c.followerOf(successor).c.set.ID)
	c.run()
	if st := successor.c.standing; !st.Leading || st.Term != term+1 {
		t.Errorf("successor: %+v, want it to lead term %d", st, term+1)
	}
}

// If the timer ran during the write, two syncs would have to fit in one timeout, and slow disks would elect nobody.
func TestElectionTimerWaitsForTheVoteToBeDurable(t *testing.T) {
	c := newCluster(t, 3, func(s *Settings) { s.PreVote = false })
	for _, m := range c.members {
		m.stalled = true
	}
	c.tick(100)
	for id, m := range c.members {
		if term := m.c.standing.Term; term != 2 {
			t.Errorf("member %d reached term %d while it was writing term 2", id, term)
		}
		m.stalled = false
	}
	c.elect()
}
