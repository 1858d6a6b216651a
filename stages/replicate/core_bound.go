package replicate

import (
	"bytes"
	"maps"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
)

// A proposal that is bound to a term can only become an entry of that term: its leader appends it or drops it, and
// nobody forwards it. Terms never fall along the log. So once an entry of a later term is committed, a bound proposal
// that is not among the committed entries never will be, and its request can be proposed again.
//
// That proof needs every committed entry since the proposal. Forgetting a proposal is always safe: its request then
// waits for its result or times out.

// boundElections is the number of election timeouts after which a proposal is forgotten. Its caller has left by then.
const boundElections = 30

// boundProposals are this member's bound proposals that are not known to be committed.
type boundProposals struct {
	byID  map[uint64]boundProposal
	bytes int64 // by entryBytes
}

type boundProposal struct {
	term  uint64
	data  []byte
	ticks int // core.ticks when it was bound
}

func (b *boundProposals) remove(id uint64) {
	if p, ok := b.byID[id]; ok {
		b.bytes -= int64(len(p.data)) + entryOverhead
		delete(b.byID, id)
	}
}

// share makes a proposal use the data of its entry in the log, so that only one copy stays in memory.
func (b *boundProposals) share(id uint64, e *raftpb.Entry) {
	if p, ok := b.byID[id]; ok && p.term == e.GetTerm() && bytes.Equal(p.data, e.GetData()) {
		p.data = e.GetData()
		b.byID[id] = p
	}
}

// streamlessTicks is the number of ticks in which a leader must be heard without a stream that honours terms, before
// proposals go to it unbound. One is too few, because the messages of a leader that has died may still be queued.
const streamlessTicks = 2

// leaderStream keeps proposals bound after the stream to the leader has closed. That usually means that the leader has
// died, while its address may still accept a request. The outcome of an unbound proposal would then be unknown. A bound
// one returns as unsent, and is held for a new stream or a new leader.
type leaderStream struct {
	leader uint64 // the last leader that was seen to honour terms
	ticks  int    // left of streamlessTicks
	open   bool   // no tick has found the stream closed yet
	heard  bool   // that leader has sent a message since the last tick
}

func (s *leaderStream) hear(from uint64) { s.heard = s.heard || from == s.leader }

func (s *leaderStream) renew(leader uint64) {
	*s = leaderStream{leader: leader, ticks: streamlessTicks, open: true}
}

// expectsStream reports whether leader, another member, has a stream that honours terms or has only just lost it.
func (c *core) expectsStream(leader uint64) bool {
	s, open := &c.leaderStream, c.honoursTerms(leader)
	if open && leader != s.leader {
		s.renew(leader)
	}
	return open || leader == s.leader && s.ticks > 0
}

// watchLeaderStream is called once per tick. Held proposals are tried only then, so a stream that opens briefly between
// ticks must not extend their wait.
func (c *core) watchLeaderStream() {
	s, leader := &c.leaderStream, c.standing.Leader
	if leader == c.set.ID { // the former leader's responses must not use up its ticks
		*s = leaderStream{}
		return
	}
	if c.honoursTerms != nil && leader != raft.None && c.honoursTerms(leader) {
		s.renew(leader)
		return
	}
	if s.heard && !s.open && s.ticks > 0 {
		s.ticks--
	}
	s.open, s.heard = false, false
}

// canBind reports whether this member's proposal can be bound to the term of leader. Membership changes never are.
func (c *core) canBind(entries []*raftpb.Entry, leader uint64) bool {
	if c.honoursTerms == nil || c.single || leader == raft.None || changesConf(entries) ||
		c.bound.bytes >= c.set.BacklogBytes {
		return false
	}
	anonymous := func(e *raftpb.Entry) bool { return wire.IDOf(e.GetData()) == 0 }
	return (leader == c.set.ID || c.expectsStream(leader)) && !slices.ContainsFunc(entries, anonymous)
}

// stepOwn proposes entries of this member, bound to the current term if possible. The error is raft's.
func (c *core) stepOwn(entries []*raftpb.Entry) error {
	status := c.node.BasicStatus() // leader and term must belong together, and the standing lags within a turn
	if c.leaderLeft || !c.canBind(entries, status.Lead) {
		return c.step(entries, 0)
	}
	if status.Lead != c.set.ID { // raft forwards no proposal that has a term
		c.send(&raftpb.Message{
			Type: raftpb.MsgProp.Enum(), From: new(c.set.ID), To: new(status.Lead), Term: new(status.GetTerm()),
			Entries: entries,
		})
	} else if err := c.step(entries, 0); err != nil {
		return err
	}
	if c.bound.byID == nil {
		c.bound.byID = map[uint64]boundProposal{}
	}
	for _, e := range entries {
		c.bound.byID[wire.IDOf(e.GetData())] = boundProposal{term: status.GetTerm(), data: e.GetData(), ticks: c.ticks}
	}
	c.bound.bytes += entriesBytes(entries)
	return nil
}

// leadsIn reports whether raft leads term now.
func (c *core) leadsIn(term uint64) bool {
	status := c.node.BasicStatus()
	return status.RaftState == raft.StateLeader && status.GetTerm() == term
}

// settleBound takes the entries that have just been committed, after the index from. If they reach a later term, the
// remaining proposals of earlier terms go back to propose.
func (c *core) settleBound(from uint64, laterTerm bool) {
	b, l := &c.bound, c.log
	for index := from + 1; index <= c.commit && len(b.byID) > 0; index++ {
		if e := l.entries[index-l.index-1]; e.GetType() == raftpb.EntryNormal {
			b.remove(wire.IDOf(e.GetData()))
		}
	}
	if !laterTerm {
		return
	}
	var lost []*raftpb.Entry
	for _, id := range slices.Sorted(maps.Keys(b.byID)) {
		if p := b.byID[id]; p.term < c.standing.CommittedTerm {
			lost = append(lost, &raftpb.Entry{Data: p.data})
			b.remove(id)
		}
	}
	if len(lost) > 0 {
		c.refuse(lost, Lost)
	}
}

// reclaim returns the entries of a MsgProp that was not sent, without those that have been repeated or forgotten since.
func (c *core) reclaim(m *raftpb.Message) (entries []*raftpb.Entry) {
	if m.GetTerm() == 0 {
		return m.GetEntries()
	}
	for _, e := range m.GetEntries() {
		if id := wire.IDOf(e.GetData()); c.bound.byID[id].term == m.GetTerm() {
			c.bound.remove(id)
			entries = append(entries, e)
		}
	}
	return entries
}

// expireBound forgets the proposals that were lost without a change of term. It is called once per tick.
func (c *core) expireBound() {
	if c.ticks%c.set.ElectionTicks != 0 {
		return
	}
	for id, p := range c.bound.byID {
		if c.ticks-p.ticks > boundElections*c.set.ElectionTicks {
			c.bound.remove(id)
		}
	}
	if len(c.bound.byID) == 0 {
		c.bound = boundProposals{} // a map never shrinks
	}
}
