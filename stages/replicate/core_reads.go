package replicate

import (
	"encoding/binary"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// This file finds read indexes. "One round trip" in doc.go has the argument.
//
// A MsgReadIndex with an Index says that its sender can take an index that is not committed yet. Such a response has the
// leader's lower commit index in Commit.

// heldIndexesMax bounds the read indexes that wait for their commit. Their readers ask again.
const heldIndexesMax = 256

// read steps one read round. A leader that has not committed in its term is not asked: alone, raft answers
// at once from a commit index that was on disk, which may lie below what it acknowledged before it was
// restarted. propose asks again when CommittedTerm reaches Term.
func (c *core) read(round uint64) {
	if c.untried() || c.deposed() {
		return
	}
	if c.frozen && c.frozenTil == 0 && round > c.round {
		c.frozenTil = round
	}
	c.round = max(c.round, round)
	c.trails.ask(0, round)
	c.stepRead(&raftpb.Message{
		Type: raftpb.MsgReadIndex.Enum(), Index: new(uint64(1)),
		Entries: []*raftpb.Entry{{Data: binary.BigEndian.AppendUint64(nil, round)}},
	})
}

// receiveRead takes another member's MsgReadIndex.
func (c *core) receiveRead(m *raftpb.Message) {
	// A sole voter follows the rule of read. With more voters, raft queues the requests until it can respond. That
	// queue has no bound, so it only grows for an election timeout. The senders repeat their requests.
	if c.untried() && (c.alone || c.stoodUp() && c.ticks-c.ledAt > c.set.ElectionTicks) || c.deposed() {
		return
	}
	from, round := m.GetFrom(), roundAsked(m)
	c.trails.ask(from, round)
	if round == 0 || !c.leadsSmallCluster() || !c.confirmsAlone(from) {
		c.stepRead(m)
		return
	}
	commit := c.node.BasicStatus().GetCommit()
	response := &raftpb.Message{
		Type: raftpb.MsgReadIndexResp.Enum(), From: new(c.set.ID), To: m.From, Term: new(c.standing.Term),
		Index: new(max(commit, c.announced)), Entries: m.Entries,
	}
	if m.GetIndex() != 0 && c.announced > commit {
		response.Commit = new(commit)
		c.deliverIndex(response)
		return
	}
	c.holdIndex(response)
}

// confirmsAlone reports whether the sender of a read request is another voter that has been sent the log. One that is
// being probed gets entries only after a heartbeat, so its read needs the heartbeats.
func (c *core) confirmsAlone(id uint64) (ok bool) {
	c.node.WithProgress(func(follower uint64, _ raft.ProgressType, p tracker.Progress) {
		ok = ok || follower == id && !p.IsLearner && p.State == tracker.StateReplicate && p.Next > c.announced
	})
	return ok && id != c.set.ID
}

// stepRead gives a read request to raft. A leader appends its announced index to the context, which raft returns with
// the response.
func (c *core) stepRead(m *raftpb.Message) {
	if c.leads() {
		m.Entries = []*raftpb.Entry{{Data: binary.BigEndian.AppendUint64(slices.Clip(m.Entries[0].Data), c.announced)}}
	}
	_ = c.node.Step(m) // raft refuses no read request
}

// coverAnnounced undoes stepRead in the response to a read request, and raises its index.
func coverAnnounced(context []byte, index uint64) ([]byte, uint64) {
	end := len(context) - 8
	return context[:end], max(index, binary.BigEndian.Uint64(context[end:]))
}

// confirmedForPeer takes the MsgReadIndexResp with which raft ends a round of heartbeats.
func (c *core) confirmedForPeer(m *raftpb.Message) {
	context, index := coverAnnounced(m.Entries[0].Data, m.GetIndex())
	m.Entries, m.Index = []*raftpb.Entry{{Data: context}}, &index
	if isChallenge(m) { // its sender acknowledges nothing until it has the response
		c.deliverIndex(m)
		return
	}
	c.holdIndex(m)
}

// readState takes the read index of one of this member's rounds from raft.
func (c *core) readState(rs *raft.ReadState) {
	context, index, led := rs.RequestCtx, rs.Index, len(rs.RequestCtx) == 16
	if led {
		context, index = coverAnnounced(context, index)
	}
	round := roundOf(context)
	if c.frozenTil != 0 && round >= c.frozenTil && round <= c.round {
		c.frozen, c.frozenTil = false, 0
	}
	if led && index > rs.Index {
		c.holdIndex(&raftpb.Message{
			To: new(c.set.ID), Term: new(c.standing.Term), Index: &index, Entries: []*raftpb.Entry{{Data: context}},
		})
		return
	}
	c.indexed(round, index)
}

// indexed passes on a read index that is committed.
func (c *core) indexed(round, index uint64) {
	if round == 0 || round > c.round {
		return // not requested by this process
	}
	c.trails.answer(0, round)
	if round > c.out.round {
		c.out.round, c.out.index = round, index
	}
}

// holdIndex keeps a response to a read request, for this member or another, until its index is committed here.
func (c *core) holdIndex(response *raftpb.Message) {
	asker := response.GetTo()
	if asker == c.set.ID {
		asker = 0
	}
	c.trails.hold(asker, roundAsked(response))
	c.heldIndexes = append(c.heldIndexes, response)
}

// releaseIndexes is called once per turn, after the last Ready. It drops the indexes of other terms, whose entries may
// have been replaced. Their readers ask the next leader.
func (c *core) releaseIndexes() {
	c.heldIndexes = slices.DeleteFunc(c.heldIndexes, func(m *raftpb.Message) bool {
		current := m.GetTerm() == c.standing.Term
		if current && m.GetIndex() <= c.commit {
			c.deliverIndex(m)
			return true
		}
		return !current
	})
	c.heldIndexes = shift(c.heldIndexes, max(len(c.heldIndexes)-heldIndexesMax, 0))
}

func (c *core) deliverIndex(m *raftpb.Message) {
	if m.GetTo() == c.set.ID {
		c.indexed(roundAsked(m), m.GetIndex())
		return
	}
	c.trails.answer(m.GetTo(), roundAsked(m))
	c.send(m)
}
