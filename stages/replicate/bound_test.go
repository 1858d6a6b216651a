package replicate

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
)

// bindingCluster returns a cluster whose members honour terms, its leader and a follower.
func bindingCluster(t *testing.T, change func(*Settings)) (c *cluster, leader, follower *member) {
	c = newCluster(t, 3, change)
	for _, m := range c.members {
		m.c.honoursTerms = func(uint64) bool { return true }
	}
	leader = c.elect()
	return c, leader, c.others(leader)[0]
}

// request proposes a put of 1 KiB, whose ID is made by this member.
func (m *member) request(c *cluster, n uint64) {
	r := wire.Request{ID: m.c.set.ID<<48 | n, Put: &wire.PutRequest{Key: []byte("k"), Value: make([]byte, 1<<10)}}
	m.c.propose([]*raftpb.Entry{{Data: r.Append(nil)}})
	m.turn(c)
	c.run()
}

func TestOnlyUncommittedProposalsAreLostWithTheirLeader(t *testing.T) {
	c, l, f := bindingCluster(t, nil)
	for _, m := range []*member{l, f} {
		m.request(c, 1)
	}
	c.isolate(l.c.set.ID)
	for _, m := range []*member{l, f} {
		m.request(c, 2)
	}
	c.tick(60)
	if len(l.refusals) > 0 {
		t.Error("the old leader has given up a proposal without knowing the committed log")
	}
	c.heal()
	c.tick(5)
	for _, m := range []*member{l, f} {
		r := m.refusals
		if len(r) != 1 || r[0].why != Lost || len(r[0].entries) != 1 || wire.IDOf(r[0].entries[0].GetData())&0xff != 2 {
			t.Errorf("member %d gave back %.100v", m.c.set.ID, r)
		}
		if m.c.bound.bytes != 0 {
			t.Errorf("member %d still counts %d bound bytes", m.c.set.ID, m.c.bound.bytes)
		}
	}
}

func TestBoundProposalsAreLimitedInSizeAndAge(t *testing.T) {
	const limit = 10 << 10
	c, l, f := bindingCluster(t, func(s *Settings) { s.BacklogBytes = limit })
	unbound := 0
	c.sent = func(m *raftpb.Message) {
		if m.GetType() == raftpb.MsgProp && m.GetTerm() == 0 {
			unbound++
		}
	}
	c.cut[[2]uint64{f.c.set.ID, l.c.set.ID}] = true
	for n := range uint64(20) {
		f.request(c, n+1)
	}
	if b := f.c.bound; b.bytes > limit+2<<10 || len(b.byID) == 0 || len(b.byID)+unbound != 20 {
		t.Errorf("%d proposals of %d bytes are bound, and %d were sent without a term", len(b.byID), b.bytes, unbound)
	}
	c.heal()
	c.tick((boundElections + 2) * f.c.set.ElectionTicks)
	if f.c.bound.bytes != 0 || len(f.refusals) > 0 {
		t.Errorf("%d bytes are still bound, and %d proposals were given back", f.c.bound.bytes, len(f.refusals))
	}
}

func TestBoundProposalSharesItsDataWithTheLog(t *testing.T) {
	c, l, _ := bindingCluster(t, nil)
	c.isolate(l.c.set.ID)
	l.request(c, 1)
	logged := l.c.log.entries[len(l.c.log.entries)-1].GetData()
	if kept := l.c.bound.byID[l.c.set.ID<<48|1].data; len(kept) == 0 || &kept[0] != &logged[0] {
		t.Error("the proposal has a copy of its own")
	}
}

// closeStream leaves the follower without a stream to the leader, and counts the proposals that it posts instead.
func (c *cluster) closeStream(follower *member) (posted *int) {
	posted = new(int)
	follower.c.honoursTerms = func(id uint64) bool { return !c.streamless[id] }
	c.streamless = map[uint64]bool{follower.c.standing.Leader: true}
	c.sent = func(m *raftpb.Message) {
		if m.GetType() == raftpb.MsgProp && m.GetTerm() == 0 {
			*posted++
		}
	}
	return posted
}

// requests counts the requests that the member has applied.
func (m *member) requests() (n int) {
	for _, e := range m.applied {
		if e.GetType() == raftpb.EntryNormal && len(e.GetData()) > 0 {
			n++
		}
	}
	return n
}

func TestProposalIsNotPostedToALeaderThatIsSilentSinceItsStreamClosed(t *testing.T) {
	for silence := range 9 { // ticks, up to the shortest election timeout
		c, l, f := bindingCluster(t, nil)
		c.tick(1)
		posted := c.closeStream(f)
		c.isolate(l.c.set.ID)
		c.tick(silence)
		f.request(c, 1)
		c.tick(60)
		if *posted > 0 || f.requests()+len(f.refusals) != 1 {
			t.Errorf("after %d ticks: %d posted, %d applied, %d refused", silence, *posted, f.requests(), len(f.refusals))
		}
	}
}

func TestOneLateMessageDoesNotShowThatTheLeaderLives(t *testing.T) {
	c, l, f := bindingCluster(t, nil)
	c.tick(2)
	posted := c.closeStream(f)
	c.isolate(l.c.set.ID)
	c.tick(1)
	f.c.receive(&raftpb.Message{
		Type: raftpb.MsgHeartbeat.Enum(), From: new(l.c.set.ID), To: new(f.c.set.ID), Term: new(f.c.standing.Term),
	})
	c.tick(1)
	f.request(c, 1)
	if *posted > 0 {
		t.Error("the proposal was posted")
	}
}

func TestProposalIsNotPostedToALeaderThatIsLostBeforeTheNextTick(t *testing.T) {
	c, l, f := bindingCluster(t, nil)
	successor := c.others(l)[1].c.set.ID
	l.c.transfer(successor)
	c.run()
	f.request(c, 1)
	posted := c.closeStream(f)
	c.isolate(successor)
	f.request(c, 2)
	if f.c.standing.Leader != successor || *posted > 0 {
		t.Errorf("under leader %d: %d posted", f.c.standing.Leader, *posted)
	}
}

func TestProposalIsNotPostedToALeaderThatIsLostJustAfterItsReturn(t *testing.T) {
	c, l, f := bindingCluster(t, nil)
	c.tick(1)
	l.c.transfer(f.c.set.ID)
	c.run()
	c.tick(5)
	f.c.transfer(l.c.set.ID)
	c.run()
	f.request(c, 1)
	posted := c.closeStream(f)
	c.isolate(l.c.set.ID)
	f.request(c, 2)
	if f.c.standing.Leader != l.c.set.ID || *posted > 0 {
		t.Errorf("under leader %d: %d posted", f.c.standing.Leader, *posted)
	}
}

func TestProposalsReachALiveLeaderWithoutAStream(t *testing.T) {
	c, _, f := bindingCluster(t, nil)
	c.tick(1)
	posted := c.closeStream(f)
	f.request(c, 1)
	c.tick(3)
	if *posted != 1 || f.requests() != 1 {
		t.Fatalf("%d posted and %d applied after three ticks", *posted, f.requests())
	}
	f.request(c, 2)
	if *posted != 2 || f.requests() != 2 {
		t.Errorf("the next proposal has waited too: %d posted, %d applied", *posted, f.requests())
	}
}

func TestProposalDoesNotWaitForTheStreamOfASuccessorThatNeverHadOne(t *testing.T) {
	c, l, f := bindingCluster(t, nil)
	c.tick(1)
	successor := c.others(l)[1].c.set.ID
	posted := c.closeStream(f)
	c.streamless = map[uint64]bool{successor: true}
	l.c.transfer(successor)
	c.run()
	f.request(c, 1)
	if f.c.standing.Leader != successor || *posted != 1 || f.requests() != 1 {
		t.Errorf("under leader %d: %d posted, %d applied", f.c.standing.Leader, *posted, f.requests())
	}
}

func TestStreamThatOpensOnlyBetweenTicksDelaysNoProposalForLong(t *testing.T) {
	c, l, f := bindingCluster(t, nil)
	c.tick(1)
	posted := c.closeStream(f)
	f.request(c, 1)
	for n := range uint64(3) {
		c.streamless[l.c.set.ID] = false
		f.request(c, n+2)
		c.streamless[l.c.set.ID] = true
		c.tick(1)
	}
	if *posted != 1 || f.requests() != 4 {
		t.Errorf("%d posted and %d applied", *posted, f.requests())
	}
}
