package replicate

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// losses tells the elections that follow the loss of a leader from those of a leadership transfer. It only counts.
type losses struct {
	ledTerm      uint64 // the newest term with a known leader
	transferTerm uint64 // the newest term that a transfer has begun
}

// noteTransfer looks at a MsgTimeoutNow or MsgVote before raft does, and at a MsgTimeoutNow that is sent. The winner of
// a poll marks its MsgVote like a transfer's, but its voters have forgotten their leader by then.
func (c *core) noteTransfer(m *raftpb.Message) {
	switch {
	case c.node.BasicStatus().Lead == raft.None:
	case m.GetType() == raftpb.MsgTimeoutNow:
		c.losses.transferTerm = m.GetTerm() + 1
	case string(m.GetContext()) == "CampaignTransfer":
		c.losses.transferTerm = m.GetTerm()
	}
}

// countLoss is called when the standing has changed. A learner gets no MsgVote, so it cannot tell.
func (c *core) countLoss() {
	l, term := &c.losses, c.standing.Term
	if c.standing.Leader == raft.None || term == l.ledTerm {
		return
	}
	if l.ledTerm != 0 && l.transferTerm <= l.ledTerm && slices.Contains(c.conf.GetVoters(), c.set.ID) {
		c.out.losses++
	}
	l.ledTerm = term
}
