package replicate

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// The leader of two voters never commits its own removal. If it did and was then shut down, the other voter might not
// know of the commit, and could not win an election without the removed member's vote. The leader transfers leadership
// instead, and the remaining voter commits the removal. With more voters, the others are a quorum by themselves.

// departure returns the index of this leader's uncommitted removal and the only other voter, or zeros.
func (c *core) departure() (index, survivor uint64) {
	voters := c.conf.GetVoters()
	if len(c.gate.pending) == 0 || len(voters) != 2 || c.outside || !c.leads() {
		return 0, 0
	}
	index = c.gate.pending[len(c.gate.pending)-1]
	if index <= c.commit {
		return 0, 0
	}
	var change raftpb.ConfChange
	if err := proto.Unmarshal(c.log.entries[index-c.log.index-1].GetData(), &change); err != nil ||
		change.GetType() != raftpb.ConfChangeRemoveNode || change.GetNodeId() != c.set.ID {
		return 0, 0
	}
	if voters[0] == c.set.ID {
		return index, voters[1]
	}
	return index, voters[0]
}

// depart keeps a leadership transfer to the survivor in progress, which also stops new proposals.
func (c *core) depart() {
	if _, survivor := c.departure(); survivor != 0 && c.node.BasicStatus().LeadTransferee == raft.None {
		c.transfer(survivor)
	}
}

// withholdDeparture keeps raft from counting the survivor's MsgAppResp towards the removal. Raft then never sees the
// survivor catch up, so the transfer is completed here.
func (c *core) withholdDeparture(m *raftpb.Message) {
	index, survivor := c.departure()
	if m.GetFrom() != survivor || m.GetReject() || m.GetIndex() < index || m.GetTerm() != c.node.BasicStatus().GetTerm() {
		return
	}
	if m.GetIndex() == c.log.last() {
		c.send(&raftpb.Message{Type: raftpb.MsgTimeoutNow.Enum(), From: m.To, To: m.From, Term: m.Term})
	}
	m.Index = new(index - 1)
}
