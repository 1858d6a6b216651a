package replicate

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// killLeader removes the leader l and returns the survivors, which have forgotten it, in the order of their IDs.
func (c *cluster) killLeader(l *member) (survivors []*member) {
	delete(c.members, l.c.set.ID)
	for _, id := range c.ids {
		if m := c.members[id]; m != nil {
			m.c.gone(l.c.set.ID)
			m.turn(c)
			survivors = append(survivors, m)
		}
	}
	return survivors
}

// exchange delivers messages and writes until nothing is left. Unlike run, it allows for dead members.
func (c *cluster) exchange() {
	all := c.ids
	c.ids = nil
	for _, id := range all {
		if c.members[id] != nil {
			c.ids = append(c.ids, id)
		}
	}
	c.run()
	c.ids = all
}

func TestSimultaneousCampaignsElectTheLongestLogInOneTerm(t *testing.T) {
	for _, n := range []int{3, 5} {
		c := newCluster(t, n, nil)
		l := c.elect()
		longest := uint64(n)
		if l.c.set.ID == longest {
			longest--
		}
		term := l.c.standing.Term
		c.isolate(l.c.set.ID)
		delete(c.cut, [2]uint64{l.c.set.ID, longest})
		l.propose(c, 1, 1)
		c.run()
		for _, m := range c.killLeader(l) {
			m.c.succeed(term)
		}
		c.exchange()
		if st := c.members[longest].c.standing; !st.Leading || st.Term != term+1 {
			t.Errorf("%d voters: member %d has %+v after term %d", n, longest, st, term)
		}
	}
}

func TestCampaignsAndTickAdvanceLeaveAnElectionInProgressAlone(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect()
	term := l.c.standing.Term
	survivors := c.killLeader(l)
	candidate, voter := survivors[0], survivors[1]
	candidate.stalled = true
	candidate.c.succeed(term)
	c.exchange()
	candidate.stalled, voter.stalled = false, true
	for range 3 {
		c.exchange()
		for _, m := range survivors {
			m.c.succeed(m.c.standing.Term)
			m.c.advance(2 * m.c.set.ElectionTicks)
		}
	}
	if state := candidate.c.node.BasicStatus().RaftState; state != raft.StateCandidate {
		t.Fatalf("state %v while the vote is being stored", state)
	}
	voter.stalled = false
	c.exchange()
	if st := candidate.c.standing; !st.Leading || st.Term != term+1 {
		t.Errorf("%+v after term %d", st, term)
	}
}

func TestCampaignDoesNotDisturbALeaderThatOthersStillHear(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect()
	term, f := l.c.standing.Term, c.members[l.c.set.ID%3+1]
	f.c.gone(l.c.set.ID)
	f.c.succeed(term)
	c.run()
	c.tick(1)
	if c.leader() != l || f.c.standing.Term != term {
		t.Errorf("%+v after term %d", f.c.standing, term)
	}
}

// One member has the longer log, and the other has entered the next term without voting in it.
func TestMemberInAnOlderTermWinsWithTheLongerLog(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect()
	ahead, down := c.others(l)[0], c.others(l)[1]
	c.isolate(l.c.set.ID)
	l.propose(c, 1, 1)
	c.run()
	ahead.c.receive(&raftpb.Message{
		Type: raftpb.MsgPreVoteResp.Enum(), From: new(down.c.set.ID), To: new(ahead.c.set.ID),
		Term: new(l.c.standing.Term + 1), Reject: new(true),
	})
	for l.c.leads() { // until it misses its quorum
		l.c.tick(l.c.lastTick+100, 100)
	}
	c.run()
	c.heal()
	c.isolate(down.c.set.ID)
	c.tick(10 * l.c.set.ElectionTicks)
	if !l.c.standing.Leading {
		t.Errorf("no leader: %+v and %+v", l.c.standing, ahead.c.standing)
	}
}

// Without pre-votes, a member that is alone goes through many terms. It must be as quick as ever when a peer returns.
func TestMemberThatIsAloneDoesNotBackOff(t *testing.T) {
	c := newCluster(t, 3, func(s *Settings) { s.PreVote = false })
	m := c.others(c.elect())[0]
	c.isolate(m.c.set.ID)
	for range 10 {
		term := m.c.standing.Term
		c.tick(2 * m.c.set.ElectionTicks)
		if m.c.standing.Term == term {
			t.Fatalf("no campaign for two election timeouts in term %d", term)
		}
	}
}

// The same holds for a minority whose members vote for each other.
func TestMinorityDoesNotBackOff(t *testing.T) {
	c := newCluster(t, 5, func(s *Settings) { s.PreVote = false })
	leader := c.elect()
	others := c.others(leader)
	for _, m := range append(others[2:], leader) {
		c.isolate(m.c.set.ID)
	}
	m := others[0]
	c.tick(2 * m.c.set.ElectionTicks)
	for range 20 {
		term := m.c.standing.Term
		c.tick(2 * m.c.set.ElectionTicks)
		if m.c.standing.Term == term {
			t.Fatalf("no campaign for two election timeouts in term %d", term)
		}
	}
}

// The candidate grants its rival's pre-vote just before it wins its own, so the grant waits for the write of its vote.
// Meanwhile the rival times out, and would take that grant for the response to its new pre-vote.
func TestDelayedPreVoteGrantDoesNotSplitTheVote(t *testing.T) {
	for _, sameTurn := range []bool{true, false} {
		c := newCluster(t, 3, nil)
		l := c.elect()
		term, survivors := l.c.standing.Term, c.killLeader(l)
		candidate, rival := survivors[0], survivors[1]
		candidate.stalled = true
		candidate.c.succeed(term)
		rival.c.succeed(term)
		candidate.turn(c)
		for _, m := range c.net {
			rival.c.receive(m)
		}
		c.net = nil
		for rival.turn(c); rival.step(c); {
		}
		for _, m := range slices.Clone(c.net) { // the rival's request, then its grant
			candidate.c.receive(m)
			if !sameTurn {
				candidate.turn(c)
			}
		}
		c.net = nil
		for rival.c.node.BasicStatus().RaftState != raft.StatePreCandidate {
			rival.c.tick(rival.c.lastTick+100, 100)
		}
		c.exchange()

		batch := PersistAck{Appends: len(candidate.appends)}
		for _, a := range candidate.appends {
			batch.Responses = append(batch.Responses, a.Responses...)
		}
		candidate.appends, candidate.stalled = nil, false
		candidate.c.persisted(batch)
		c.exchange()
		if st := candidate.c.standing; !st.Leading || st.Term != term+1 {
			t.Errorf("both messages in one turn: %t: %+v after term %d", sameTurn, st, term)
		}
	}
}

// A candidate that has missed a removal needs more votes than exist. It does not back off, and without pre-votes each
// of its terms restarts the clock of the voter that could win.
func TestVoterGetsItsTurnBesideACandidateThatCannotWin(t *testing.T) {
	c := newCluster(t, 3, func(s *Settings) { s.PreVote = false })
	leader := c.elect()
	voter := c.others(leader)[0]
	c.isolate(voter.c.set.ID)
	voter.c.forget()
	for round := range 20 {
		term, log := voter.c.standing.Term+1, voter.c.candidacy()
		voter.c.receive(&raftpb.Message{
			Type: raftpb.MsgVote.Enum(), From: new(leader.c.set.ID), To: new(log.id), Term: new(term),
			LogTerm: new(log.logTerm), Index: new(log.index),
		})
		voter.turn(c)
		c.run()
		if round < backoffDoublings { // the candidate's first timeouts happen to be the shorter ones
			continue
		}
		c.tick(2 * voter.c.set.ElectionTicks)
		if voter.c.standing.Term > term {
			return
		}
	}
	t.Error("the voter has not campaigned in 20 terms")
}
