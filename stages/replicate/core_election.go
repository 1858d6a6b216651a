package replicate

import (
	"cmp"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// This file only decides when raft campaigns. It drops no response, so safety and liveness remain raft's.

const (
	// backoffDoublings limits the backoff to 16 election timeouts.
	backoffDoublings = 4
	// outrankedDoublings limits that of the worse candidate in a split vote to 4.
	outrankedDoublings = 2
	// yieldedMax is how many terms in a row a voter leaves to others at its slower pace. That covers a candidate's whole
	// backoff. One that still fails may have missed a removal, and need more votes than exist.
	yieldedMax = backoffDoublings + 2
	// stretchMax limits the backoff that follows from one slow sync.
	stretchMax = 4
	// syncRounds is how many syncs in a row a voter may need: two of entries, and one for its vote.
	syncRounds = 3
	// resignElections is for how many election timeouts a resignation can still reach the followers. Its call lasts
	// 5 s and two election timeouts, and the timeout can be as short as 100 ms.
	resignElections = 60
)

// poll is the pre-vote that follows the death of a leader. The survivors start at almost the same time, so with raft's
// own pre-vote they would all win it and then split the real vote. A poll differs in three ways: a member withdraws in
// favour of a better rival, repeating it discards no grants, and it also runs with --pre-vote=false.
type poll struct {
	term   uint64    // of the forgotten leader; 0 if there is no poll
	grants []uint64  // starts with this member; empty until its turn
	rival  candidacy // the best one that has asked this member

	resigned bool // the leader is alive, and has asked to be replaced
}

// candidacy describes a member that asks for pre-votes.
type candidacy struct{ logTerm, index, id uint64 }

// beats prefers the more up-to-date log, then the lower ID.
func (a candidacy) beats(b candidacy) bool {
	return cmp.Or(cmp.Compare(a.logTerm, b.logTerm), cmp.Compare(a.index, b.index), cmp.Compare(b.id, a.id)) > 0
}

func (c *core) candidacy() candidacy {
	logTerm, _ := c.log.Term(c.log.last()) // the last index always has a term
	return candidacy{logTerm, c.log.last(), c.set.ID}
}

// gone forgets the leader if id is the leader and its process has died, at most once per election timeout.
func (c *core) gone(id uint64) {
	if id != c.standing.Leader || c.standing.Leading || c.forgetAfter > 0 {
		return
	}
	c.forgetAfter = c.set.ElectionTicks
	c.out.forgot = c.standing.Term
	c.forget()
}

// replace treats the leader of term as dead, at its own request. Its appends and heartbeats are ignored for an election
// timeout, so the followers' logs stop growing and the poll can find the best one.
func (c *core) replace(term uint64) {
	st := c.node.BasicStatus()
	if st.GetTerm() != term || st.Lead == raft.None || c.forgetAfter > 0 {
		return
	}
	c.losses.transferTerm, c.resigning = term+1, resignElections*c.set.ElectionTicks
	if st.RaftState == raft.StateLeader {
		return
	}
	c.forgetAfter, c.out.forgot = c.set.ElectionTicks, term
	c.forget()
	c.poll.resigned = true
}

// watchResignation forgets a resignation that has had no effect, so that a later loss of that leader is counted.
func (c *core) watchResignation() {
	if c.resigning == 1 && c.losses.transferTerm > c.standing.Term {
		c.losses.transferTerm = 0
	}
	c.resigning = max(c.resigning-1, 0)
}

// fromResigned reports whether m would make this member follow a leader again that it is replacing.
func (c *core) fromResigned(m *raftpb.Message) bool {
	return c.poll.resigned && c.forgetAfter > 0 && m.GetTerm() == c.poll.term &&
		(m.GetType() == raftpb.MsgApp || m.GetType() == raftpb.MsgHeartbeat) && c.polling()
}

// forget makes a follower forget its leader, so that it can vote at once, and opens a poll.
func (c *core) forget() {
	if st := c.node.BasicStatus(); st.RaftState == raft.StateFollower && st.Lead != raft.None {
		c.poll = poll{term: st.GetTerm()}
		_ = c.node.ForgetLeader() // a follower never rejects it
	}
}

// polling reports whether the forgotten leader's term has neither a leader nor a successor yet.
func (c *core) polling() bool {
	st := c.node.BasicStatus()
	return c.poll.term != 0 && c.poll.term == st.GetTerm() && st.Lead == raft.None && st.RaftState == raft.StateFollower
}

// succeed asks for the missing pre-votes to replace the forgotten leader of term. Repeating it cancels nothing.
func (c *core) succeed(term uint64) {
	voters, own := c.conf.GetVoters(), c.candidacy()
	if term != c.poll.term || !c.polling() || !slices.Contains(voters, own.id) || c.poll.rival.beats(own) {
		return
	}
	if len(c.poll.grants) == 0 {
		c.poll.grants = []uint64{own.id}
	}
	for _, id := range voters {
		if !slices.Contains(c.poll.grants, id) {
			c.send(&raftpb.Message{
				Type: raftpb.MsgPreVote.Enum(), From: new(own.id), To: new(id), Term: new(term + 1),
				LogTerm: new(own.logTerm), Index: new(own.index),
			})
		}
	}
	c.tally()
}

// notePreVote records a peer's MsgPreVote or MsgPreVoteResp in the poll.
func (c *core) notePreVote(m *raftpb.Message) {
	p, from := &c.poll, m.GetFrom()
	if m.GetTerm() != p.term+1 || !c.polling() || !slices.Contains(c.conf.GetVoters(), from) {
		return
	}
	switch started := len(p.grants) > 0; {
	case m.GetType() == raftpb.MsgPreVote:
		rival := candidacy{m.GetLogTerm(), m.GetIndex(), from}
		if !started {
			rival.id = 0 // it was first, so it wins a tie
		}
		if rival.beats(p.rival) {
			p.rival = rival
		}
	case started && !m.GetReject() && !slices.Contains(p.grants, from):
		p.grants = append(p.grants, from)
		c.tally()
	}
}

// tally starts the election if this member has won the poll. MsgTimeoutNow makes raft skip its own pre-vote. Raft
// ignores it while a membership change is unapplied; the next succeed then tries again.
func (c *core) tally() {
	if len(c.poll.grants) > len(c.conf.GetVoters())/2 && !c.poll.rival.beats(c.candidacy()) {
		_ = c.node.Step(&raftpb.Message{ // raft rejects only local messages and responses
			Type: raftpb.MsgTimeoutNow.Enum(), From: new(c.set.ID), To: new(c.set.ID), Term: new(c.poll.term),
		})
	}
}

// advance lets n ticks pass at once, to shorten the first election timeout. It stops as soon as a leader is known or an
// election has begun.
func (c *core) advance(n int) {
	for range n {
		st := c.node.BasicStatus()
		if st.Lead != raft.None || st.RaftState != raft.StateFollower || st.GetTerm() != c.bootTerm {
			return
		}
		c.node.Tick()
	}
}

// backoff stretches the election timeout, so that raft does not abandon an election that is only waiting for disks. A
// member assumes that its peers sync as slowly as it does. If they are slower still, terms fail, and each one doubles
// the timeout. A minority keeps the usual pace, because it could not have won.
type backoff struct {
	sync      int      // ticks that the last write of entries or a vote took
	peers     []uint64 // that have exchanged votes with this member since the last contested term
	contested int      // terms in which those peers made a quorum, since a leader was last known
	term      uint64   // the newest of them, or that leader's
	split     uint64   // the newest term in which this member and another were both candidates
	outranked uint64   // the newest of those in which the other was the better candidate
	yielded   int      // votes that this member has granted since it last campaigned or knew a leader
}

// stretch returns the factor for the election timeout.
func (c *core) stretch() int {
	b := &c.backoff
	failed := b.contested
	if failed > 0 && b.term == c.standing.Term {
		failed--
	}
	switch c.standing.Term {
	case b.outranked:
		// It lets the better candidate go first. Otherwise a slow voter, which sends its pre-votes to both after one sync,
		// would cause the same split in every term.
		failed = min(failed, outrankedDoublings)
	case b.split:
		failed = 0 // waiting longer does not end a split vote
	}
	slow := 1 + syncRounds*b.sync/c.set.ElectionTicks
	return max(1<<min(failed, backoffDoublings), min(slow, stretchMax))
}

// noteRival records a peer's MsgVote.
func (c *core) noteRival(m *raftpb.Message) {
	if st := c.node.BasicStatus(); st.RaftState == raft.StateCandidate && st.GetTerm() == m.GetTerm() {
		c.backoff.split = m.GetTerm()
		if (candidacy{m.GetLogTerm(), m.GetIndex(), m.GetFrom()}).beats(c.candidacy()) {
			c.backoff.outranked = m.GetTerm()
		}
	}
}

// noteVote counts a vote response that this member sends to peer or receives from it.
func (c *core) noteVote(m *raftpb.Message, peer uint64) {
	b := &c.backoff
	if m.GetType() == raftpb.MsgVoteResp && m.GetTo() == peer && !m.GetReject() {
		b.yielded++
	}
	if m.GetType() != raftpb.MsgVoteResp || m.GetTerm() <= max(b.term, c.standing.CommittedTerm) ||
		slices.Contains(b.peers, peer) {
		return
	}
	b.peers = append(b.peers, peer)
	if len(b.peers) >= len(c.conf.GetVoters())/2 {
		b.term, b.contested, b.peers = m.GetTerm(), b.contested+1, nil
	}
}

// tickRaft advances raft's clock. Without a leader, the clock stands still while this member writes, and runs slower
// once it has voted. A member that has rejected the candidate is not slowed down, so that it gets its turn.
func (c *core) tickRaft() {
	if b := &c.backoff; c.standing.Leader != 0 {
		b.contested, b.peers, b.term = 0, nil, c.standing.Term
	}
	st := c.node.BasicStatus()
	if st.Lead != raft.None || st.RaftState != raft.StateFollower {
		c.backoff.yielded = 0
	}
	voted := st.Lead == raft.None && st.GetVote() != raft.None && st.RaftState != raft.StatePreCandidate
	if c.electionWaitsForDisk() || voted && c.backoff.yielded <= yieldedMax && c.ticks%c.stretch() != 0 {
		return
	}
	c.node.Tick()
}

// transfer starts a leadership transfer, or forwards the request to the leader. Raft aborts it after an election
// timeout.
func (c *core) transfer(to uint64) { c.node.TransferLeader(to) }

// transferIn starts a leadership transfer unless term is over.
func (c *core) transferIn(term, to uint64) {
	if c.node.BasicStatus().GetTerm() == term {
		c.transfer(to)
	}
}
