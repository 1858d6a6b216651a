package replicate

import (
	"cmp"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// held is a proposal that is in no log and cannot be proposed yet. It waits for one of these:
//
//   - A leader. There is none, it is handing over or was removed, or the proposal could not be sent to it.
//   - This leader's apply stage, if another member has forwarded the proposal; see delaysForwarded.
//   - The previous membership change, or the followers' responses; see change.
type held struct {
	entries []*raftpb.Entry
	from    uint64 // who forwarded it; 0: this member
	ticks   int    // until it is given up
	unsent  uint64 // the term whose leader it did not get away to, until the next tick; 0: it may go
	term    uint64 // to which its sender has bound it; 0 for none

	// Only for membership changes.
	review review
	guard  *guardedChange // nil unless it comes from ProposeGuarded
}

// heldBytesMax bounds the entries of held proposals. What finds no room is refused, or lost if it was forwarded.
const heldBytesMax = 16 << 20

// heldElections is for how many election timeouts a proposal is held at most; raft gives a transfer up after one.
const heldElections = 2

// newHeld returns a proposal that the member from has made. One of this member's can come back from a deposed leader.
func (c *core) newHeld(entries []*raftpb.Entry, from uint64) held {
	if from == c.set.ID {
		from = 0
	}
	return held{entries: entries, from: from, ticks: heldElections * c.set.ElectionTicks}
}

// hold keeps a proposal. It returns false if there is no room for it.
func (c *core) hold(h held) bool {
	n := entriesBytes(h.entries)
	if c.heldBytes+n > heldBytesMax {
		return false
	}
	c.heldBytes += n
	c.held = append(c.held, h)
	return true
}

func (c *core) holdOrDrop(h held) {
	if !c.hold(h) {
		c.drop(h)
	}
}

// drop gives a proposal up. Another member learns of it only if it is a membership change, which has no timeout.
func (c *core) drop(h held) {
	switch {
	case h.guard != nil:
		c.report(h, false)
	case h.from == 0:
		c.refuse(h.entries, NoLeader)
	case changesConf(h.entries):
		c.deny(h, errNotInTime)
	}
}

// holdUnsent keeps a proposal that did not get away to the leader, unless none has for as long as one is held.
func (c *core) holdUnsent(entries []*raftpb.Entry, from uint64) bool {
	c.mute = true
	h := c.newHeld(entries, from)
	h.unsent = c.standing.Term
	return c.muteFor < heldElections*c.set.ElectionTicks && c.hold(h)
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
		delayed := h.from != 0 && c.delaysForwarded(heldElections*c.set.ElectionTicks-h.ticks)
		if delayed || h.unsent == c.node.BasicStatus().GetTerm() {
			c.holdOrDrop(h)
		} else {
			c.submit(h)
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
		if !c.underReview(h) {
			h.ticks--
		}
		if h.ticks > 0 {
			kept = append(kept, h)
			continue
		}
		c.heldBytes -= entriesBytes(h.entries)
		c.drop(h)
	}
	clear(c.held[len(kept):])
	c.held = kept
}

// submit gives a proposal to raft, or holds it. A forwarded one that exceeds raft's limit is lost.
func (c *core) submit(h held) {
	var err error
	switch {
	case h.term != 0 && !c.leadsIn(h.term):
		return // its sender repeats it
	case changesConf(h.entries):
		c.change(h)
		return
	case h.from == 0:
		err = c.stepOwn(h.entries)
	default:
		err = c.step(h.entries, h.from)
	}
	switch {
	case err == nil:
	case c.unled():
		c.holdOrDrop(h)
	case h.from == 0:
		c.refuse(h.entries, Overloaded)
	}
}

// step proposes entries that the member from has made, or this one if from is 0. The error is raft.ErrProposalDropped.
func (c *core) step(entries []*raftpb.Entry, from uint64) error {
	if c.leaderLeft {
		return raft.ErrProposalDropped
	}
	err := c.node.Step(&raftpb.Message{Type: raftpb.MsgProp.Enum(), From: new(cmp.Or(from, c.set.ID)), Entries: entries})
	if err != nil && !errors.Is(err, raft.ErrProposalDropped) {
		panic(fmt.Sprintf("replicate: raft refused %d entries: %v", len(entries), err))
	}
	return err
}
