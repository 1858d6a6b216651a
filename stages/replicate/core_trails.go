package replicate

import (
	"cmp"
	"encoding/binary"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
	"sluice/tracing"
)

// trails is what the core remembers in order to say later how long a commit or a read index took, and because of
// whom. Its only clock is that of the turn: what came in a turn came when the turn began.
type trails struct {
	Trails
	now  int64 // when this turn began
	tick int64 // the heartbeat interval

	absence absence

	committed   uint64 // the commit index as last told
	committedAt int64  // when that was learned
	hiddenSince int64  // when confGate began to hide a higher one, or 0
	announcedBy uint64 // the leader, if this turn has committed on its announcement

	ledFrom  uint64              // commit index when this leadership began
	ledSince int64               // when that was
	heard    map[uint64]*hearing // by member, since this leadership began

	owing      bool  // core.owesLeader after the last turn
	quietSince int64 // the start of the time without entries that HeldBack does not have yet

	asked     []askedRound // read rounds without an answer, oldest first
	heldSince int64        // of the first of this member's rounds that this turn has released
}

// Trails take the stage's stamps, see tracing.Trails; nil ones take none.
type Trails struct {
	Commit, Ack, Round, Heartbeat *tracing.Trail
	Append                        *tracing.Trail // is only looked at: the stage's Meter records it
	Entries                       *tracing.Entries
	HeldBack, Leader              *tracing.Trail
}

// hearing is what a leader knows of how a follower answers.
type hearing struct {
	acked   uint64 // newest index that it has stored
	last    int64  // when its newest message came; when this leadership began, before the first
	silence int64  // the longest time without a message since acked
	ended   int64  // when that ended

	burstEnd int64 // see absence
}

// askedRound is a read round, of this member (from is 0) or of one that asked this member for it.
type askedRound struct {
	from, number    uint64
	at, heldAt      int64
	term, heartbeat uint64 // by which this leader has asked the others; 0 before
}

// askedRoundsMax bounds the rounds that are remembered: some may never be answered.
const askedRoundsMax = 256

// lead begins a leadership: what the followers have said to this member before counts no more.
func (t *trails) lead(commit uint64) {
	t.ledFrom, t.ledSince, t.heard = commit, t.now, make(map[uint64]*hearing)
}

// follow records a new term or leader.
func (t *trails) follow(term, leader uint64) {
	t.Leader.Record(tracing.Stamp{First: 1, Last: 1, Term: term, Peer: leader, Out: t.now})
}

// acked is what a follower's acknowledgement has measured.
type acked struct {
	from uint64
	took time.Duration // since the newest entry that it is about was appended here
}

// hear notes a message to the leader of term from one of its members, and appends to acks what it measures.
func (t *trails) hear(m *raftpb.Message, term uint64, acks []acked) []acked {
	h := t.heard[m.GetFrom()]
	if h == nil {
		if t.heard == nil {
			return acks // the Ready that tells of the leadership has not been taken yet
		}
		h = &hearing{acked: t.ledFrom, last: t.ledSince, ended: t.now}
		t.heard[m.GetFrom()] = h
	}
	if t.now-h.last > leaderAbsenceTicks*t.tick {
		h.burstEnd = t.now + leaderBurstTicks*t.tick
	}
	if s := t.now - h.last; s > h.silence {
		h.silence, h.ended = s, t.now
	}
	if m.GetType() == raftpb.MsgAppResp && !m.GetReject() && m.GetTerm() == term && m.GetIndex() > h.acked {
		if t.before(h.burstEnd) {
			t.markMissed(m.GetFrom(), m.GetIndex())
		}
		t.Ack.Record(tracing.Stamp{
			Term: term, First: h.acked + 1, Last: m.GetIndex(), In: h.last, Out: t.now, Peer: m.GetFrom(), Count: 1,
			Write: time.Duration(h.silence), Sync: time.Duration(t.now - h.ended),
		})
		h.acked, h.silence, h.ended = m.GetIndex(), 0, t.now
		if st, ok := t.Append.Find(m.GetIndex()); ok && st.Term == term {
			acks = append(acks, acked{m.GetFrom(), time.Duration(t.now - st.Out)})
		}
	}
	h.last = t.now
	return acks
}

// forget drops who is not a member any more.
func (t *trails) forget(within func(id uint64) bool) {
	for id := range t.heard {
		if !within(id) {
			delete(t.heard, id)
		}
	}
}

// commit records the commit index that confGate shows after a turn. hidden says that raft's is higher. unsynced is
// core.aheadOfSync.
func (t *trails) commit(term, index uint64, hidden bool, unsynced int64) {
	if index > t.committed {
		t.Commit.Record(tracing.Stamp{
			Term: term, First: t.committed + 1, Last: index, In: t.committedAt, Out: t.now, Bytes: unsynced,
			Count: int32(index - t.committed), Sync: time.Duration(t.now - cmp.Or(t.hiddenSince, t.now)),
			Peer: t.announcedBy,
		})
		t.committed, t.committedAt, t.hiddenSince = index, t.now, 0
	}
	t.announcedBy, t.heldSince = 0, 0
	if hidden && t.hiddenSince == 0 {
		t.hiddenSince = t.now
	}
}

// noteHeldBack records the times in which a follower gets no entries while it owes its leader too much. arrived says
// that this turn has brought entries.
func (t *trails) noteHeldBack(owing, arrived bool) {
	long := t.owing && t.now-t.quietSince >= t.tick/4
	if long {
		t.HeldBack.Record(tracing.Stamp{First: 1, Last: 1, In: t.quietSince, Out: t.now})
	}
	if long || arrived || !t.owing {
		t.quietSince = t.now
	}
	t.owing = owing
}

// ask notes that raft is asked for a read index, by this member if from is 0.
func (t *trails) ask(from, number uint64) {
	if number == 0 {
		return // of a member that names its rounds in another way
	}
	for i := range t.asked {
		if t.asked[i].from == from && t.asked[i].number == number {
			return // asked again
		}
	}
	if len(t.asked) == askedRoundsMax {
		t.asked = shift(t.asked, 1)
	}
	t.asked = append(t.asked, askedRound{from: from, number: number, at: t.now})
}

// hold notes that a round has an index, which must be committed first.
func (t *trails) hold(from, number uint64) {
	for i := range t.asked {
		if a := &t.asked[i]; a.from == from && a.number == number {
			a.heldAt = t.now
		}
	}
}

// answer notes that a round has its index. Older rounds of the same member need none any more.
func (t *trails) answer(from, number uint64) {
	rest := t.asked[:0]
	for _, a := range t.asked {
		if a.from != from || a.number > number {
			rest = append(rest, a)
			continue
		}
		if a.number == number {
			if from == 0 { // a read that waits for long is filed under the round that repeats it
				t.heldSince = cmp.Or(t.heldSince, a.heldAt)
				a.heldAt = t.heldSince
			}
			t.Round.Record(tracing.Stamp{
				Term: a.term, First: number, Last: number, In: a.at, Out: t.now, Peer: from, Count: 1, Heartbeat: a.heartbeat,
				Sync: time.Duration(t.now - cmp.Or(a.heldAt, t.now)),
			})
		}
	}
	t.asked = rest
}

// beat notes a heartbeat that leaves. The last of the turn in which a round came asks about it.
func (t *trails) beat(m *raftpb.Message) {
	number := heartbeatOf(m)
	for i := len(t.asked) - 1; i >= 0 && number != 0; i-- {
		a := &t.asked[i]
		if a.heldAt != 0 {
			continue
		}
		if a.term == m.GetTerm() && a.at != t.now {
			return
		}
		a.term, a.heartbeat = m.GetTerm(), number
	}
}

// confirm adds an answer to a heartbeat to the stamp of those that leave in this turn.
func confirm(st *tracing.Stamp, m *raftpb.Message) {
	number := heartbeatOf(m)
	if number == 0 {
		return
	}
	if st.Term != m.GetTerm() {
		*st = tracing.Stamp{Term: m.GetTerm(), First: number, Peer: m.GetTo()}
	}
	st.First, st.Last = min(st.First, number), max(st.Last, number)
}

// heartbeatOf is the number that raft gives a heartbeat which asks for read rounds, and its answer; 0 for others.
func heartbeatOf(m *raftpb.Message) uint64 {
	if len(m.GetContext()) != 8 {
		return 0
	}
	return binary.LittleEndian.Uint64(m.GetContext())
}

// roundOf reads the number of a read round out of the context that members of this kind and etcd's give it; 0 for
// others.
func roundOf(context []byte) uint64 {
	if len(context) != 8 {
		return 0
	}
	return binary.BigEndian.Uint64(context)
}

// roundAsked is the round of a MsgReadIndex or its answer.
func roundAsked(m *raftpb.Message) uint64 {
	if len(m.GetEntries()) != 1 {
		return 0
	}
	return roundOf(m.GetEntries()[0].GetData())
}

// noticed is an entry of a sampled request that was made by another member.
type noticed struct {
	context     tracing.Context
	term, index uint64
}

// notice records where this member's requests enter the log, and finds the trace contexts of the other members'.
func (c *core) notice(e *raftpb.Entry) {
	if e.GetType() != raftpb.EntryNormal {
		return
	}
	if id := wire.IDOf(e.GetData()); wire.MadeBy(c.set.ID, id) {
		c.trails.Entries.Record(id, e.GetTerm(), e.GetIndex())
		c.bound.share(id, e)
	} else if context, ok := tracing.DecodeContext(wire.TraceOf(e.GetData())); ok && context.Sampled {
		c.noticeUnlessMissed(noticed{context, e.GetTerm(), e.GetIndex()})
	}
}

// aheadOfSync returns the unsynced bytes if the committed entries have not waited for them, and otherwise 0.
func (c *core) aheadOfSync() int64 {
	if l := c.log; l.synced.index < c.commit && c.commit <= l.stable.index {
		return l.synced.bytesAfter - l.stable.bytesAfter
	}
	return 0
}
