package deterministic

import (
	"bytes"
	"encoding/binary"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
)

// checkElection allows one leader per term. A restarted member counts as another leader.
func (p *process) checkElection(term uint64) {
	s := p.sim
	s.trace(p.name, "leads term", term)
	s.counts.elections++
	if earlier := s.leaders[term]; earlier != nil {
		s.fail("two leaders: %s won term %d, which %s has led", p.name, term, earlier.name)
	}
	s.leaders[term], s.newestTerm = p, max(s.newestTerm, term)
}

// checkApplied requires the same entry at each index on all members.
func (p *process) checkApplied(e *raftpb.Entry) {
	switch s, index := p.sim, e.GetIndex(); {
	case index == s.history.last()+1:
		s.commit(e)
	case index > s.history.last():
		s.fail("%s applied entry %d, but nobody has applied entry %d", p.name, index, index-1)
	case !sameEntry(e, s.history[index].entry):
		s.fail("divergence: %s applied a different entry %d, of term %d", p.name, index, e.GetTerm())
	}
}

// commit adds an entry to the history when the first member applies it.
func (s *simulation) commit(e *raftpb.Entry) {
	index, op, before := e.GetIndex(), decode(e), s.history[s.history.last()]
	if op.change != nil && s.lacksRoom(op.change) {
		op.change = nil
	}
	s.history = append(s.history, before.after(e, op))
	s.history[index].committedBy = max(s.newestTerm, 1)
	if e.GetTerm() == 1 {
		return // every founder writes these entries itself
	}
	if index > s.onQuorumUpTo {
		s.fail("entry %d was applied before a leader committed it", index)
	}
	for _, m := range s.members {
		m.checkCommittedKept()
	}
	if r := s.requests[op.id]; r != nil {
		if r.refused || r.index != 0 {
			s.fail("entry %d is a request that was refused (%t) or applied before (%d)", index, r.refused, r.index)
		}
		r.index = index
		if r.strict {
			s.checkStrictChange(r, s.leaders[e.GetTerm()], before.membership, s.history[index].membership)
		}
	}
	if s.readers != nil {
		s.readers.follow(before, s.history[index], op)
	}
	if op.change != nil {
		s.followChange(op.change)
	}
}

// lacksRoom reports whether change adds a member at an address that is in use, or one learner too many.
func (s *simulation) lacksRoom(change *raftpb.ConfChange) bool {
	current, m := s.history.membership(), s.member(change.GetNodeId())
	hasAddress := func(id uint64) bool { return id != m.id && s.member(id).name == m.name }
	return slices.ContainsFunc(current.all(), hasAddress) ||
		change.GetType() == raftpb.ConfChangeAddLearnerNode && len(current.learners) >= s.base.LearnersMax
}

// checkLeaderCommit requires that an entry is durable on a quorum when a leader commits it. A step of raft may apply a
// membership change, so the membership before or after the step counts.
func (p *process) checkLeaderCommit(previous uint64) {
	s, raft := p.sim, p.stepped.Raft()
	before := p.configured
	p.configured = max(p.applied, p.durable.base)
	at := position{raft.Standing().CommittedTerm, raft.Committed()}
	if at.index <= max(previous, s.onQuorumUpTo) {
		return
	}
	if p.isFollowerOf(at.term) {
		p.checkFollowerCommit(at)
	} else if !s.onQuorum(s.history[before].membership, at) && !s.onQuorum(s.history[p.configured].membership, at) {
		s.fail("%s committed entry %d before it was durable on a quorum", p.name, at.index)
	}
	s.onQuorumUpTo = at.index
	s.commits = append(s.commits, position{raft.Standing().Term, at.index})
}

func (s *simulation) onQuorum(m *membership, at position) bool {
	copies := 0
	for _, id := range m.voters {
		if s.member(id).durable.has(at.index, at.term) {
			copies++
		}
	}
	return copies > len(m.voters)/2
}

// checkCommittedKept requires that a committed entry, once durable on a member, stays there.
func (m *member) checkCommittedKept() {
	h := m.sim.history
	if !m.durable.has(m.committed, h[m.committed].entry.GetTerm()) {
		m.sim.fail("%s lost committed entry %d", m.name, m.committed)
	}
	for index := m.committed + 1; index <= h.last(); index++ {
		// Until the member reaches the term of the commit, a deposed leader may still overwrite its copy.
		if !m.durable.has(index, h[index].entry.GetTerm()) || m.durable.term < h[index].committedBy {
			break
		}
		m.committed = index
	}
}

// checkState compares the published view with the model.
func (p *process) checkState() {
	s, view := p.sim, p.stepped.View()
	defer view.Release()
	s.trace(p.name, "applied index, revision", view.Index, uint64(view.KV.Revision()))
	if view.Index < p.applied || view.Index > s.history.last() {
		s.fail("%s went from entry %d to %d of %d", p.name, p.applied, view.Index, s.history.last())
		return
	}
	p.applied = view.Index
	want, conf := s.history[view.Index], view.Members.ConfState()
	same := view.KV.Revision() == want.revision && view.Term == want.entry.GetTerm() &&
		slices.Equal(conf.GetVoters(), want.membership.voters) && slices.Equal(conf.GetLearners(), want.membership.learners)
	for key, value := range want.values {
		var kv wire.KeyValue
		record, _ := view.KV.Get([]byte{byte(key)}, view.KV.Revision())
		same = same && kv.Decode(record) == nil && bytes.Equal(kv.Value, value)
	}
	if !same {
		s.fail("divergence: %s differs from the model at entry %d", p.name, view.Index)
	}
}

// checkRecovery requires that a start finds the synced hard state and committed entries, in a log that some leader had.
func (p *process) checkRecovery() {
	s, boot := p.sim, p.stepped.Recovered()
	before, now := p.durable, recoveredLog(boot)
	s.trace(p.name, "started with term, snapshot, commit, last", now.term, now.base, now.commit, now.last())
	lostVote := now.term == before.term && before.vote != 0 && now.vote != before.vote
	if now.term < before.term || lostVote || now.commit < before.commit {
		s.fail("%s synced %+v and recovered %+v", p.name, before, now)
	}
	p.durable = now
	p.checkLogMatching(boot.Term, boot.Entries)
	p.checkCommittedKept()
	// A crash within a batch can leave entries in the database that no member has reported as applied.
	database, _ := p.stepped.DatabaseIndex()
	for _, e := range boot.Entries {
		if e.GetIndex() > s.history.last() && e.GetIndex() <= database {
			p.checkApplied(e)
		}
	}
	p.checkState()
	// Quorums of configurations that are two changes apart need not overlap.
	if n := p.confChanges(max(now.commit, uint64(len(s.founders)))+1, now.last()); n > 1 && !*outcomesOnly {
		s.fail("%s started with %d uncommitted membership changes", p.name, n)
	}
}

// position identifies an entry.
type position struct{ term, index uint64 }

// sighting is an entry as first seen in any log or message.
type sighting struct {
	entry        *raftpb.Entry
	previousTerm uint64
}

// checkLogMatching requires that term and index determine an entry and its predecessor.
func (p *process) checkLogMatching(previousTerm uint64, entries []*raftpb.Entry) {
	for _, e := range entries {
		at := position{e.GetTerm(), e.GetIndex()}
		if first, seen := p.sim.sightings[at]; !seen {
			p.sim.sightings[at] = sighting{e, previousTerm}
		} else if !sameEntry(first.entry, e) || first.previousTerm != previousTerm {
			p.sim.fail("divergence: %s has entry %+v after term %d; another log has a different one, or after term %d",
				p.name, at, previousTerm, first.previousTerm)
		}
		previousTerm = e.GetTerm()
	}
}

// checkMessage enforces the durability rules of package replicate for a message to a peer.
func (p *process) checkMessage(m *raftpb.Message) {
	if m.GetType() == raftpb.MsgApp {
		p.checkLogMatching(m.GetLogTerm(), m.GetEntries())
	}
	if m.GetType() == raftpb.MsgReadIndex {
		p.checkReadContext(m)
		p.sim.olderReads[readContext(m)] = m.GetIndex() == 0
	}
	p.checkReadIndex(m)
	if m.GetType() == raftpb.MsgAppResp {
		p.checkRejection(m)
	}
	if image := m.GetSnapshot().GetMetadata(); image != nil {
		p.requireSynced("sent a snapshot at", position{image.GetTerm(), image.GetIndex()})
	}
	log := &p.durable
	if *outcomesOnly || log.term > m.GetTerm() { // the member can never act in the message's term again
		return
	}
	var ok bool
	switch m.GetType() {
	case raftpb.MsgVote: // the winner of the term may have overwritten the log by now
		ok = log.vote == p.id && (log.has(m.GetIndex(), m.GetLogTerm()) || p.sim.leaders[m.GetTerm()] != nil)
	case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap, raftpb.MsgTimeoutNow, raftpb.MsgReadIndexResp:
		ok = log.vote == p.id && p.confChanges(log.commit+1, m.GetCommit()) == 0
		if announced := m.GetIndex(); m.GetType() == raftpb.MsgHeartbeat && announced != 0 {
			ok = ok && log.has(announced, m.GetTerm()) && p.confChanges(log.commit+1, announced) == 0
		}
	case raftpb.MsgVoteResp:
		ok = m.GetReject() || log.vote == m.GetTo()
	case raftpb.MsgAppResp:
		ok = m.GetReject() || log.last() >= m.GetIndex()
		if _, own := p.sim.sightings[position{m.GetTerm(), m.GetIndex()}]; own && !m.GetReject() {
			ok = log.has(m.GetIndex(), m.GetTerm())
		}
	default:
		return
	}
	if !ok || log.term < m.GetTerm() {
		p.sim.fail("%s sent %s (term %d, index %d, commit %d) with only %+v durable",
			p.name, m.GetType(), m.GetTerm(), m.GetIndex(), m.GetCommit(), *log)
	}
}

// checkRejection requires that a follower never denies having an entry that it has acknowledged to the same leader.
func (p *process) checkRejection(m *raftpb.Message) {
	known := p.matched.term == m.GetTerm() && m.GetIndex() <= p.matched.index
	switch {
	case m.GetReject() && known && !*outcomesOnly:
		p.sim.fail("%s rejected entry %d after acknowledging %+v", p.name, m.GetIndex(), p.matched)
	case !m.GetReject() && !known:
		p.matched = position{m.GetTerm(), m.GetIndex()}
	}
}

// confChanges counts the membership changes among the member's entries from first to last.
func (p *process) confChanges(first, last uint64) (count int) {
	log := &p.durable
	for index := max(first, log.base+1); index <= last; index++ {
		at := position{log.term, index} // the entries that a leader has not synced are its own
		if index <= log.last() {
			at.term = log.terms[index-log.base-1]
		}
		if p.sim.sightings[at].entry.GetType() == raftpb.EntryConfChange {
			count++
		}
	}
	return count
}

// checkReply requires that an acknowledged request is durable on a majority. Without --raft-unsynced-bytes, it must also
// be durable on the member that replies.
func (p *process) checkReply(r *request, result wire.Result) {
	s := p.sim
	s.trace(p.name, "replied to request, index", result.ID, result.Index)
	s.counts.replies++
	r.acknowledged = true
	p.checkMajority(position{result.Term, result.Index})
	if !p.durable.has(result.Index, result.Term) {
		s.counts.repliesAhead++
		if p.unsyncedMax == 0 {
			s.fail("%s acknowledged entry %d before it was durable", p.name, result.Index)
		}
	}
	if r.membership && p.durable.commit < result.Index && !*outcomesOnly {
		s.fail("%s acknowledged membership change %d with commit %d durable", p.name, result.Index, p.durable.commit)
	}
}

// checkRefusal requires that a request has no effect if its client is told so.
func (p *process) checkRefusal(r *request) {
	r.refused = true
	if r.index != 0 {
		p.sim.fail("%s refused the request that is entry %d", p.name, r.index)
	}
}

// checkRead requires that a read sees floor, the last entry that any member had applied when the read began.
func (p *process) checkRead(floor uint64) {
	view := p.stepped.View()
	defer view.Release()
	p.sim.trace(p.name, "read at index", view.Index)
	p.sim.counts.reads++
	if view.Index < floor {
		p.sim.fail("stale read: %s read at entry %d, after entry %d was applied", p.name, view.Index, floor)
	}
}

// checkReadContext requires that a process sends each of its read-index contexts once, because raft 3.6 takes an old
// heartbeat response for the repetition's. It may forward a request that it has received, even one of its own.
func (p *process) checkReadContext(m *raftpb.Message) {
	context, allowed := readContext(m), 0
	if len(context) > 8 && m.GetFrom() == p.id || // a check of the leader's commit index
		len(context) == 8 && binary.BigEndian.Uint64([]byte(context))-p.firstID <= idsMax {
		allowed = 1
	}
	p.contexts[context]++
	if p.contexts[context] > allowed {
		p.sim.fail("%s sent the read-index context %x twice", p.name, context)
	}
}

func readContext(m *raftpb.Message) string { return string(m.GetEntries()[0].GetData()) }

// checkStrictChange requires that a change which passed the strict check leaves a live quorum. A voter is live if a
// response of its has reached the leader since the client's call, and it has stored what was committed by then.
// As in etcd, a promoted learner needs only most of the log, and a sole voter may add a second one.
func (s *simulation) checkStrictChange(r *request, leader *process, before, after *membership) {
	if slices.Equal(before.voters, after.voters) || len(before.voters) == 1 && len(after.all()) > len(before.all()) {
		return
	}
	s.counts.strictChanges++
	live := slices.DeleteFunc(slices.Clone(after.voters), func(id uint64) bool {
		at, heard := leader.heard[id]
		behind := leader.stored[id] < r.committed && slices.Contains(before.voters, id)
		return id != leader.id && (!heard || at < r.began || behind)
	})
	if len(live) < quorumOf(after.voters) {
		s.fail("a strict change by %s left %d of %d voters live", leader.name, len(live), len(after.voters))
	}
}
