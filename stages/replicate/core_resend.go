package replicate

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// A follower with a stalled WAL can receive a snapshot, but not acknowledge it. Raft would send it the whole database
// again whenever the log has moved on. So a follower gets another snapshot only after a MsgAppResp, which has passed
// through its WAL. Until then raft takes the snapshot to be in flight, and sends only heartbeats.

// sendSnapshot sends a MsgSnap from raft, or withholds it.
func (c *core) sendSnapshot(m *raftpb.Message) {
	s := c.sentTo(m)
	if s.snapshotSent {
		s.snapshotWithheld = true
		c.requestResponse(m.GetTo(), s)
		return
	}
	s.snapshotSent = true
	c.sent(m)
	c.trails.Entries.SnapshotSent(m.GetTo(), m.GetSnapshot().GetMetadata().GetIndex())
	c.send(m)
}

// requestResponse sends an empty MsgApp at the start of the log. Any follower responds to that with its commit index.
func (c *core) requestResponse(to uint64, s *sentAppends) {
	s.tick = c.ticks
	c.send(&raftpb.Message{Type: raftpb.MsgApp.Enum(), From: new(c.set.ID), To: new(to), Term: new(s.term)})
}

// awaitResponse repeats that request once per election timeout. It is called for each heartbeat response.
func (c *core) awaitResponse(from uint64, s *sentAppends) {
	if s.snapshotWithheld && c.ticks-s.tick >= c.set.ElectionTicks {
		c.requestResponse(from, s)
	}
}

// allowSnapshot takes a MsgAppResp. If a snapshot was withheld, raft checks again whether the follower needs one.
func (c *core) allowSnapshot(from uint64, s *sentAppends) {
	if s.snapshotWithheld {
		c.node.ReportSnapshot(from, raft.SnapshotFailure)
	}
	s.snapshotSent, s.snapshotWithheld = false, false
}
