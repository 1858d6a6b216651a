package replicate

import "go.etcd.io/raft/v3/raftpb"

// A follower that catches up can receive gigabytes of committed entries faster than it applies them, and each stays in
// memory until then. So it delays its acknowledgements, and the leader's window does the rest. The quorum has not
// needed this follower for those entries. Unlike dropping them, the delay makes the leader send nothing twice.

// missedBatchBytes is the size of a batch of missed entries. apply can wait for a compaction only between two batches.
const missedBatchBytes = 64 << 10

// pacing is a follower's state.
type pacing struct {
	catchingUp bool              // the leader had committed more than the last entries that it sent
	missed     uint64            // the last entry that was committed before this process had it, or during a stall of apply
	delayed    []*raftpb.Message // acknowledgements of synced entries
}

func (p *pacing) noteAppend(m *raftpb.Message) {
	if n := uint64(len(m.GetEntries())); n > 0 {
		p.catchingUp = m.GetCommit() > m.GetIndex()+n
		if p.catchingUp {
			p.missed = max(p.missed, m.GetCommit())
		}
	}
}

// noteStalledApply counts the entries as missed that are committed while apply stands still. It gets them all at once.
func (c *core) noteStalledApply() {
	if c.applyWait.ticks > c.set.ElectionTicks {
		c.pacing.missed = max(c.pacing.missed, c.commit)
	}
}

// addCommitted queues committed entries for apply. The responses go with the last batch.
func (c *core) addCommitted(entries []*raftpb.Entry, responses []*raftpb.Message) {
	for len(entries) > 0 && entries[0].GetIndex() <= c.pacing.missed {
		n, bytes := 0, int64(0)
		for ; n < len(entries) && bytes < missedBatchBytes; n++ {
			bytes += entryBytes(entries[n])
		}
		b := Batch{Entries: entries[:n], Missed: true}
		entries = entries[n:]
		if len(entries) == 0 {
			b.Responses = responses
		}
		c.addWork(pendingWork{batch: b})
	}
	if len(entries) > 0 {
		c.addWork(pendingWork{batch: Batch{Entries: entries, Responses: responses}})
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
