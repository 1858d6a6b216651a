package replicate

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// Without pre-vote, a voter that has missed membership changes can campaign forever among removed members. Each attempt
// raises its term. A candidate that it does not know never hears of that term, because raft ignores vote requests from
// earlier terms. If the candidate needs that vote, nobody is elected. These two functions let the candidate catch up.

// rejectOutdatedVote tells the sender of a MsgVote from an earlier term about this member's, if there is no leader.
func (c *core) rejectOutdatedVote(m *raftpb.Message) {
	if !c.set.PreVote && c.standing.Leader == raft.None && m.GetTerm() < c.syncedTerm {
		c.send(&raftpb.Message{
			Type: raftpb.MsgVoteResp.Enum(), From: new(c.set.ID), To: new(m.GetFrom()), Term: new(c.syncedTerm),
			Reject: new(true),
		})
	}
}

// stepVoteResponse campaigns again at once after such a rejection. An election timeout later, the voter would be ahead.
func (c *core) stepVoteResponse(m *raftpb.Message) {
	status := c.node.BasicStatus()
	outrun := status.RaftState == raft.StateCandidate && m.GetReject() && m.GetTerm() > status.GetTerm()
	if err := c.node.Step(m); err == nil && outrun { // raft refuses the responses of unknown members
		_ = c.node.Campaign() // it fails only for a proposal
	}
}
