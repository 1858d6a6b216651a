package replicate

import (
	"errors"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// held is a proposal that raft would not take just now, so that the member that forwarded it would never learn what
// became of it. Leadership may be on its way to another member: a leader that hands over, or that has been removed,
// takes none. Or it is a conf change, forwarded by a member that has applied the one before sooner than this leader:
// raft would make an empty entry of it. Or it did not get away to the leader, who may have died. It is in no log, so it
// may be proposed when it is known who leads, or when the earlier one is applied, which is a round trip later as a rule.
// A leader also holds forwarded proposals while its apply is behind; see delaysForwarded.
type held struct {
	entries []*raftpb.Entry
	from    uint64 // who forwarded it; 0: this member
	ticks   int    // until it is given up
	unsent  uint64 // the term whose leader it did not get away to, until the next tick; 0: it may go
}

// heldBytesMax bounds the entries of held proposals. What finds no room is refused, or lost if it was forwarded.
const heldBytesMax = 16 << 20

// heldElections is for how many election timeouts a proposal is held at most; raft gives a transfer up after one.
const heldElections = 2

// hold keeps a proposal that raft has dropped. It says false when there is no room for it.
func (c *core) hold(entries []*raftpb.Entry, from uint64) bool {
	n := entriesBytes(entries)
	if c.heldBytes+n > heldBytesMax {
		return false
	}
	c.heldBytes += n
	c.held = append(c.held, held{entries: entries, from: from, ticks: heldElections * c.set.ElectionTicks})
	return true
}

// holdUnsent keeps a proposal that did not get away to the leader, unless none has for as long as one is held.
func (c *core) holdUnsent(m *raftpb.Message) bool {
	c.mute = true
	from := m.GetFrom()
	if from == c.set.ID {
		from = 0
	}
	if c.muteFor >= heldElections*c.set.ElectionTicks || !c.hold(m.GetEntries(), from) {
		return false
	}
	c.held[len(c.held)-1].unsent = c.standing.Term
	return true
}

// unled says whether nobody takes a proposal just now: no leader is known, it was removed, or it is this member and
// hands over.
func (c *core) unled() bool {
	if c.leaderLeft {
		return true
	}
	st := c.node.BasicStatus()
	return st.Lead == raft.None || st.RaftState == raft.StateLeader && (st.LeadTransferee != raft.None || c.outside)
}

// release proposes what was held once somebody leads who takes it.
func (c *core) release() {
	if len(c.held) == 0 || c.unled() {
		return
	}
	waiting := c.held
	c.held, c.heldBytes = nil, 0
	for _, h := range waiting {
		delayed := c.delaysForwarded(heldElections*c.set.ElectionTicks - h.ticks)
		switch {
		case h.unsent == c.node.BasicStatus().GetTerm(), h.from != 0 && (delayed || c.early(h.entries)): // keeps its ticks
			c.held, c.heldBytes = append(c.held, h), c.heldBytes+entriesBytes(h.entries)
		case h.from == 0:
			c.propose(h.entries)
		default:
			c.forwarded(h.entries, h.from)
		}
	}
}

// giveUp refuses what has been held for too long. Called once per tick.
func (c *core) giveUp() {
	if c.mute {
		c.muteFor++
	} else {
		c.muteFor = 0
	}
	c.mute = false
	kept := c.held[:0]
	for _, h := range c.held {
		h.unsent = 0
		if h.ticks--; h.ticks > 0 {
			kept = append(kept, h)
			continue
		}
		c.heldBytes -= entriesBytes(h.entries)
		if h.from == 0 {
			c.refuse(h.entries, NoLeader)
		}
	}
	clear(c.held[len(kept):])
	c.held = kept
}

// forwarded steps a proposal of another member. What a leader drops for its size is the sender's loss.
func (c *core) forwarded(entries []*raftpb.Entry, from uint64) {
	if c.early(entries) {
		c.hold(entries, from)
		return
	}
	err := c.node.Step(&raftpb.Message{Type: raftpb.MsgProp.Enum(), From: &from, Entries: entries})
	switch {
	case err == nil:
		c.confStepped = c.confStepped || changesConf(entries)
	case errors.Is(err, raft.ErrProposalDropped) && c.unled():
		c.hold(entries, from)
	}
}

// early says whether this member leads and entries are a conf change that raft would make an empty entry of,
// because an earlier one may be unapplied.
func (c *core) early(entries []*raftpb.Entry) bool {
	return changesConf(entries) && (c.confStepped || c.log.applied < c.confAfter || !c.stoodUp()) && c.leads()
}

// changesConf says whether entries are a conf change, which both kinds of members propose alone.
func changesConf(entries []*raftpb.Entry) bool { return entries[0].GetType() == raftpb.EntryConfChange }
