package replicate

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// A follower acknowledges entries only after its sync. This file has the flow control that keeps entries coming while
// its disk is stalled, and stops them when it is silent.

// skipCommitted returns a MsgApp without the entries that this member already knows to be committed.
//
// Until a follower has acknowledged a new leader, which takes a sync, that leader repeats all entries from the same
// index. Raft ignores a message that begins below its commit index, so a stalled follower would get only the first.
func (c *core) skipCommitted(m *raftpb.Message) *raftpb.Message {
	if c.set.UnsyncedBytesMax == 0 || m.GetIndex() >= c.commit {
		return m
	}
	known := c.node.BasicStatus().GetCommit() - m.GetIndex()
	if known >= uint64(len(m.Entries)) {
		return m
	}
	previous := m.Entries[known-1]
	return &raftpb.Message{
		Type: m.Type, From: m.From, To: m.To, Term: m.Term, Commit: m.Commit,
		Index: previous.Index, LogTerm: previous.Term, Entries: m.Entries[known:],
	}
}

// owesLeader reports whether so much waits for this follower's disk that its leader may have stopped sending entries.
func (c *core) owesLeader() bool {
	return !c.standing.Leading && c.standing.Leader != 0 && (c.syncedTerm < c.standing.Term ||
		c.unsentResponses >= inflightMessagesMin || uint64(c.appendBytes) >= c.set.inflightBytes()/2)
}

// pauseSilentFollowers makes raft probe the followers that have etcd's number of unacknowledged appends, and have sent
// nothing for an election timeout. The larger window is only for a follower that responds while its disk is stalled.
func (c *core) pauseSilentFollowers() {
	if !c.standing.Leading {
		return
	}
	// Only raft's status counts the appends, but it copies every window. An append has at least one entry, so the
	// indexes rule out most followers, and a member that is down is already being probed. The rest are checked once per
	// election timeout.
	var suspects []uint64
	c.node.WithProgress(func(id uint64, _ raft.ProgressType, progress tracker.Progress) {
		at, heard := c.heardAt[id]
		silent := heard && c.ticks-at > c.set.ElectionTicks && (c.ticks-at-1)%c.set.ElectionTicks == 0
		if silent && progress.State == tracker.StateReplicate && progress.Next-progress.Match > inflightMessagesMin {
			suspects = append(suspects, id)
		}
	})
	if suspects == nil {
		return
	}
	for id, progress := range c.node.Status().Progress {
		if slices.Contains(suspects, id) && progress.Inflights.Count() >= inflightMessagesMin {
			c.node.ReportUnreachable(id)
		}
	}
}
