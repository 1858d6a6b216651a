package replicate

import "go.etcd.io/raft/v3/raftpb"

// A follower that catches up can receive gigabytes of committed entries faster than it applies them, and each stays in
// memory until then. So it delays its acknowledgements, and the leader's window does the rest. The quorum has not
// needed this follower for those entries. Unlike dropping them, the delay makes the leader send nothing twice.

// pacing is a follower's state.
type pacing struct {
	catchingUp bool              // the leader had committed more than the last entries that it sent
	delayed    []*raftpb.Message // acknowledgements of synced entries
}

func (p *pacing) noteAppend(m *raftpb.Message) {
	if n := uint64(len(m.GetEntries())); n > 0 {
		p.catchingUp = m.GetCommit() > m.GetIndex()+n
	}
}

// paces reports whether acknowledgements must wait for apply, which needs no further message to end that.
func (c *core) paces() bool { return c.pacing.catchingUp && c.log.applicable > c.set.ApplyingBytesMax }

// sendResponse sends a response whose write is durable, or delays it.
func (c *core) sendResponse(m *raftpb.Message) {
	if m.GetType() == raftpb.MsgAppResp && c.paces() {
		c.pacing.delayed = joinResponses(c.pacing.delayed, []*raftpb.Message{m})
		return
	}
	c.sendDelayed()
	c.send(m)
}

// sendDelayed sends the delayed acknowledgements once apply has come close enough.
func (c *core) sendDelayed() {
	if c.paces() {
		return
	}
	for _, m := range c.pacing.delayed {
		c.send(m)
	}
	c.pacing.delayed = nil
}
