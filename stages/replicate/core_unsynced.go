package replicate

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// Raft hands out a committed entry only after it has been told that the entry is stable. Its storage is the log in
// memory, so this file can tell it that before the local sync. Raft counts this member's copy only when it steps the
// member's own MsgAppResp, and every such response still waits for the sync.

// horizon is a position in the log, with the size of the entries after it.
type horizon struct {
	index      uint64
	bytesAfter int64
}

// removed accounts for an entry that a new leader's entries replace.
func (h *horizon) removed(e *raftpb.Entry) {
	if e.GetIndex() > h.index {
		h.bytesAfter -= entryBytes(e)
	}
}

// syncedTo records that the WAL has the log up to index.
func (l *log) syncedTo(index uint64) {
	s := &l.synced
	s.index = max(s.index, min(index, l.index)) // a received snapshot has replaced these entries
	for ; s.index < index; s.index++ {
		s.bytesAfter -= entryBytes(l.entries[s.index-l.index])
	}
}

// restoring reports whether the log begins at a received snapshot that is not durable yet.
func (l *log) restoring() bool { return l.synced.index < l.index }

// appliedUnsynced returns the bytes of the entries that are applied but not in the WAL.
func (l *log) appliedUnsynced() int64 { return max(l.synced.bytesAfter-l.unapplied, 0) }

// advanceStable moves the stable index up to bytesMax beyond the synced one, and reports whether it has moved.
func (l *log) advanceStable(bytesMax int64) bool {
	if l.restoring() { // raft would take the snapshot's index for the end of its log
		return false
	}
	was := l.stable.index
	for l.stable.index < l.last() {
		rest := l.stable.bytesAfter - entryBytes(l.entries[l.stable.index-l.index])
		if l.synced.bytesAfter-rest > bytesMax {
			break
		}
		l.stable = horizon{index: l.stable.index + 1, bytesAfter: rest}
	}
	return l.stable.index > was
}

// stabilize tells raft which entries it may hand out once they are committed, and reports whether that has given it a
// Ready. The caller has taken every earlier Ready, so raft's log and the one here are equal.
func (c *core) stabilize() bool {
	if !c.log.advanceStable(c.set.UnsyncedBytesMax) {
		return false
	}
	m := c.stableMessage
	*m.Index = c.log.stable.index
	*m.LogTerm, _ = c.log.Term(*m.Index) // the entry is in memory
	_ = c.node.Step(m)                   // raft refuses no message from its append thread
	return c.node.HasReady()
}

// withoutStability removes raft's own claim that entries are stable from the responses of a write, because stabilize
// makes that claim. Raft still hears of a snapshot after the write.
func withoutStability(responses []*raftpb.Message) []*raftpb.Message {
	i := slices.IndexFunc(responses, func(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgStorageAppendResp })
	switch {
	case i < 0:
	case responses[i].GetSnapshot() == nil:
		return slices.Delete(responses, i, i+1)
	default:
		responses[i].Index, responses[i].LogTerm = nil, nil
	}
	return responses
}

// last returns the index at which the log ends once a is written, or 0 if a does not change the log.
func (a *Append) last() uint64 {
	if n := len(a.Entries); n > 0 {
		return a.Entries[n-1].GetIndex()
	}
	return a.Snapshot.GetMetadata().GetIndex()
}

// supersede records that the entries after last are being replaced. The WAL's copies of them no longer count, and
// neither do those in writes that are not acknowledged yet.
func (c *core) supersede(last uint64) {
	c.log.synced.index = min(c.log.synced.index, last)
	for i := range c.inFlight {
		c.inFlight[i].last = min(c.inFlight[i].last, last)
	}
	for i := range c.appends {
		c.appends[i].last = min(c.appends[i].last, last)
	}
}

// advanceStored raises the last entry that is both committed and in the WAL. The term in which this member has learned
// of the commit must be there too. Otherwise, a deposed leader could replace the entry after a restart.
func (c *core) advanceStored() {
	if c.syncedTerm >= c.standing.Term {
		c.stored = min(c.log.synced.index, c.commit)
	}
}
