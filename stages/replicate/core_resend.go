package replicate

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// A follower with a stalled WAL can receive a snapshot, but not acknowledge it. Raft would send it the whole database
// again whenever the log has moved on. So a follower gets another snapshot only after a MsgAppResp, which has passed
// through its WAL, says whether it has the last one. Until then raft takes the snapshot to be in flight, and sends only
// heartbeats. The end of a stall also releases responses from before the snapshot, which say nothing about it.

// sendSnapshot sends a MsgSnap from raft, or withholds it.
func (c *core) sendSnapshot(m *raftpb.Message) {
	s := c.sentTo(m)
	if s.snapshot != nil {
		s.snapshotWithheld = true
		c.requestResponse(m.GetTo(), s)
		return
	}
	s.snapshot = m.GetSnapshot().GetMetadata()
	c.sent(m)
	c.trails.Entries.SnapshotSent(m.GetTo(), s.snapshot.GetIndex())
	c.send(m)
}

// requestResponse sends an empty MsgApp at the index of the last snapshot. A follower that lacks it rejects that index.
func (c *core) requestResponse(to uint64, s *sentAppends) {
	s.tick = c.ticks
	c.send(&raftpb.Message{
		Type: raftpb.MsgApp.Enum(), From: new(c.set.ID), To: new(to), Term: new(s.term),
		Index: new(s.snapshot.GetIndex()), LogTerm: new(s.snapshot.GetTerm()),
	})
}

// awaitResponse repeats that request once per election timeout. It is called for each heartbeat response.
func (c *core) awaitResponse(from uint64, s *sentAppends) {
	if s.snapshotWithheld && c.ticks-s.tick >= c.set.ElectionTicks {
		c.requestResponse(from, s)
	}
}

// allowSnapshot takes a MsgAppResp. If a snapshot was withheld, raft checks again whether the follower needs one.
func (c *core) allowSnapshot(m *raftpb.Message, s *sentAppends) {
	if at := s.snapshot.GetIndex(); m.GetIndex() < at || m.GetReject() && m.GetIndex() != at {
		return
	}
	if s.snapshotWithheld {
		c.node.ReportSnapshot(m.GetFrom(), raft.SnapshotFailure)
	}
	s.snapshot, s.snapshotWithheld = nil, false
}
