package replicate

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// ready drains raft completely into out, then hands out what credits allow. It is called once after a
// batch of inputs.
func (c *core) ready() {
	for {
		c.campaign()
		c.depart()
		c.release()
		if !c.node.HasReady() && !c.stabilize() && !c.inferCommit() {
			break
		}
		rd := c.node.Ready()
		c.take(&rd)
	}
	c.confStepped, c.asked, c.receivedLast = false, false, 0
	c.sendDelayed()
	c.announce()
	c.releaseIndexes()
	c.advanceStored()
	c.trails.commit(c.standing.Term, c.gate.visible(c.commit), c.gate.hides(c.commit), c.aheadOfSync())
	c.trails.noteHeldBack(c.owesLeader(), c.out.entries > 0)
	c.settleNoticed(0)
	c.flush()
	if c.log.wanted {
		c.log.wanted = false
		c.out.wantSnapshot = true
		if c.wantedFor == 0 {
			c.wantedAt = c.log.applied
		}
		// Raft asks again at each response of the follower. A large snapshot takes minutes to create, and would be
		// useless if a short silence released the log that follows it.
		c.wantedFor = silenceElections * c.set.ElectionTicks
	}
	c.seek()
}

// campaign makes the only voter lead without waiting for an election timeout. raft refuses while conf
// changes are committed and not applied, so that it waits for all that was committed at boot.
func (c *core) campaign() {
	if !c.hurry || !c.alone || c.log.applied < c.commit {
		return
	}
	c.hurry = false
	_ = c.node.Campaign()
}

// take distributes one Ready. Entries enter the log now, and raft reads them from there after stabilize.
func (c *core) take(rd *raft.Ready) {
	for i := range rd.ReadStates {
		c.readState(&rd.ReadStates[i])
	}
	if !raft.IsEmptySnap(rd.Snapshot) {
		m := rd.Snapshot.GetMetadata()
		c.log.restore(m.GetIndex(), m.GetTerm())
		c.bound = boundProposals{} // the snapshot may contain any of them
		c.supersede(c.commit)
		c.gate.truncate(c.commit)
		c.cutAt, c.restored = m.GetIndex(), m.GetIndex()
		c.configured(m.GetConfState())
	}
	c.append(rd.Entries)
	c.stand(rd)
	for _, m := range deferVoteRequests(rd.Messages) {
		switch m.GetTo() {
		case raft.LocalAppendThread:
			c.addAppend(m)
		case raft.LocalApplyThread:
			c.addCommitted(m.GetEntries(), m.GetResponses())
		default:
			c.dispatch(m)
		}
	}
}

// dispatch sends a message of a Ready to its peer.
func (c *core) dispatch(m *raftpb.Message) {
	switch m.GetType() {
	case raftpb.MsgApp:
		c.sendAppend(m)
		return
	case raftpb.MsgHeartbeatResp:
		if string(m.GetContext()) != localHeartbeat {
			c.echo(m)
			c.confirmHeartbeat(m)
		}
		return
	case raftpb.MsgSnap:
		c.sendSnapshot(m)
		return
	case raftpb.MsgHeartbeat:
		c.stampHeartbeat(m)
		c.trails.beat(m)
	case raftpb.MsgReadIndexResp:
		c.confirmedForPeer(m)
		return
	}
	c.send(m)
}

func (c *core) append(entries []*raftpb.Entry) {
	if len(entries) == 0 {
		return
	}
	replaces := entries[0].GetIndex() <= c.log.last()
	c.log.append(entries)
	if replaces {
		c.supersede(entries[0].GetIndex() - 1)
	}
	c.gate.append(entries)
	for _, e := range entries {
		if e.GetType() == raftpb.EntryConfChange {
			c.confAfter = e.GetIndex()
		}
		c.out.bytes += int64(len(e.GetData()))
		c.notice(e)
	}
	if c.out.entries == 0 {
		c.out.first = entries[0].GetIndex()
	}
	c.out.first = min(c.out.first, entries[0].GetIndex())
	c.out.last = entries[len(entries)-1].GetIndex()
	c.out.entries += len(entries)
}

// stand follows soft and hard state. It comes after the entries, since the commit index may point at one.
func (c *core) stand(rd *raft.Ready) {
	was := c.standing
	if s := rd.SoftState; s != nil {
		c.standing.Leader, c.standing.Leading = s.Lead, s.RaftState == raft.StateLeader
	}
	if !raft.IsEmptyHardState(rd.HardState) {
		before := c.commit
		c.standing.Term, c.commit = rd.HardState.GetTerm(), rd.HardState.GetCommit()
		term, err := c.log.Term(c.commit)
		if err != nil {
			panic(fmt.Sprintf("replicate: no term for commit %d in a log of (%d, %d]", c.commit, c.log.index, c.log.last()))
		}
		c.standing.CommittedTerm = term
		c.log.committedTo(c.commit)
		c.settleBound(before, term > was.CommittedTerm)
	}
	if c.standing.Leading && (!was.Leading || was.Term != c.standing.Term) {
		c.confAfter = c.log.last() // as raft: some conf change may be among these
		c.frozen, c.frozenTil, c.resigning, c.ledAt = false, 0, 0, c.ticks
		c.trails.lead(c.commit)
	}
	if c.standing.Leader != was.Leader || c.standing.Term != was.Term {
		c.announced, c.quorumWait = 0, 0
		c.trails.follow(c.standing.Term, c.standing.Leader)
		c.countLoss()
	}
	if c.standing.Leader != was.Leader {
		c.leaderLeft = c.standing.Leader != 0 && !c.within(c.standing.Leader)
	}
	if c.standing != was {
		if !c.out.standing {
			c.out.lostLeader = was.Leader
		}
		c.out.standing = true
	}
}

// send adds m to what leaves for its peer, all of one turn together.
func (c *core) send(m *raftpb.Message) {
	if m.GetType() == raftpb.MsgAppResp && !m.GetReject() {
		c.settleNoticed(m.GetIndex())
	}
	if m.GetType() == raftpb.MsgTimeoutNow {
		c.noteTransfer(m)
	}
	c.gate.capCommit(m)
	for i := range c.out.sends {
		if c.out.sends[i].to == m.GetTo() {
			c.out.sends[i].msgs = append(c.out.sends[i].msgs, m)
			return
		}
	}
	c.out.sends = append(c.out.sends, send{m.GetTo(), []*raftpb.Message{m}})
}

// addAppend joins one MsgStorageAppend with what waits. A received snapshot begins an Append of its own,
// so that what was logged before it is written before it; what follows may join it.
func (c *core) addAppend(m *raftpb.Message) {
	a := Append{Entries: m.GetEntries(), Responses: withoutStability(m.GetResponses()), Snapshot: m.GetSnapshot()}
	if m.Term != nil || m.Vote != nil || m.Commit != nil {
		a.HardState = &raftpb.HardState{Term: m.Term, Vote: m.Vote, Commit: m.Commit}
	}
	a.Sync = c.gate.hides(a.HardState.GetCommit())
	c.answer(&a)
	c.unsentResponses += len(a.Responses)
	votes := a.HardState != nil && (m.GetTerm() != c.loggedTerm || m.GetVote() != c.loggedVote)
	patient := c.patient(&a)
	n := len(c.appends)
	if n == 0 || a.Snapshot != nil {
		p := pendingAppend{Append: a, bytes: entriesBytes(a.Entries), last: a.last(), patient: patient, votes: votes}
		p.responses = len(a.Responses)
		c.appends = append(c.appends, p)
		c.appendBytes += p.bytes
		return
	}
	p := &c.appends[n-1]
	p.patient, p.votes, p.Sync = p.patient && patient, p.votes || votes, p.Sync || a.Sync
	if !p.owned {
		p.Entries = append([]*raftpb.Entry(nil), p.Entries...)
		p.Responses = append([]*raftpb.Message(nil), p.Responses...)
		p.owned = true
	}
	keep := kept(p.Entries, a.Entries)
	grown := entriesBytes(a.Entries) - entriesBytes(p.Entries[keep:])
	p.Entries = append(p.Entries[:keep], a.Entries...)
	p.last = max(p.last, a.last())
	p.bytes += grown
	c.appendBytes += grown
	p.Responses = joinResponses(p.Responses, a.Responses)
	p.responses += len(a.Responses)
	if a.HardState != nil {
		p.HardState = a.HardState
	}
}

// patient says that a tells the disk nothing but a newer commit index, and nobody else waits for it. By itself it
// would cost persist and this stage a turn each and save nothing: persist only buffers it.
func (c *core) patient(a *Append) bool {
	if h := a.HardState; h != nil {
		news := h.GetTerm() != c.loggedTerm || h.GetVote() != c.loggedVote
		c.loggedTerm, c.loggedVote, c.loggedCommit = h.GetTerm(), h.GetVote(), h.GetCommit()
		if news {
			return false
		}
	}
	return len(a.Responses) == 0 && len(a.Entries) == 0 && a.Snapshot == nil && !a.Sync
}

// kept returns how many of entries stay when more follows. Those that more overwrites, of a deposed
// leader, never reached the disk and need not be written first.
func kept(entries, more []*raftpb.Entry) int {
	if len(entries) == 0 || len(more) == 0 {
		return len(entries)
	}
	first, next := entries[0].GetIndex(), more[0].GetIndex()
	if next > first+uint64(len(entries)) {
		panic(fmt.Sprintf("replicate: entry %d joins entries [%d, %d)", next, first, first+uint64(len(entries))))
	}
	return int(max(next, first) - first)
}

// addWork joins w with what waits for apply, in order; an Install and a batch of missed entries stay apart.
func (c *core) addWork(w pendingWork) {
	n := len(c.work)
	if n == 0 || w.snapshot != nil || c.work[n-1].snapshot != nil || w.batch.Missed || c.work[n-1].batch.Missed {
		c.work = append(c.work, w)
		return
	}
	p := &c.work[n-1]
	if !p.owned {
		p.batch.Entries = append([]*raftpb.Entry(nil), p.batch.Entries...)
		p.batch.Responses = append([]*raftpb.Message(nil), p.batch.Responses...)
		p.owned = true
	}
	p.batch.Entries = append(p.batch.Entries, w.batch.Entries...)
	p.batch.Responses = append(p.batch.Responses, w.batch.Responses...)
}

// flush hands out what credits allow, but an append that is patient waits for company. A checkpoint leaves once nothing
// waits in front of it: the hard
// state with its commit index must be in the WAL before the snapshot record.
func (c *core) flush() {
	n := max(min(len(c.appends), c.credits.persist), 0) // below zero while more is out than a new limit allows
	if n > 0 && n == len(c.appends) && c.appends[n-1].patient && !c.impatient && c.checkpoint == nil {
		n--
	}
	c.impatient = false
	for i := range n {
		c.out.appends = append(c.out.appends, c.appends[i].Append)
		c.inFlight = append(c.inFlight, c.appends[i].write(c.ticks))
	}
	c.appends = shift(c.appends, n)
	c.credits.persist -= n
	if len(c.appends) == 0 && c.checkpoint != nil && c.checkpoints == 0 {
		c.out.checkpoint = &Checkpoint{Snapshot: c.checkpoint}
		c.checkpoint, c.checkpoints = nil, 1
	}
	n = max(min(len(c.work), c.credits.apply), 0)
	if held := slices.IndexFunc(c.work[:n], c.gate.holds); held >= 0 {
		n = held
	}
	c.out.work = append(c.out.work, c.work[:n]...)
	c.work = shift(c.work, n)
	c.credits.apply -= n
}

// shift drops the first n elements in place, leaving no pointer to them.
func shift[T any](s []T, n int) []T {
	rest := copy(s, s[n:])
	clear(s[rest:])
	return s[:rest]
}

// idle says that nothing waits here and everything handed over was acknowledged.
func (c *core) idle() bool {
	return len(c.appends) == 0 && len(c.work) == 0 && len(c.inFlight) == 0 && c.checkpoints == 0 &&
		c.checkpoint == nil && c.credits.apply == c.set.ApplyCredits
}

// reset forgets the turn's output and keeps its slices.
func (c *core) reset() {
	o := &c.out
	clear(o.appends)
	clear(o.work)
	clear(o.sends)
	clear(o.refusals)
	clear(o.results)
	*o = output{
		appends: o.appends[:0], work: o.work[:0], sends: o.sends[:0], refusals: o.refusals[:0], noticed: o.noticed[:0],
		acked: o.acked[:0],
	}
}
