package replicate

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"sluice/stages/wire"
)

// Raft sends a MsgApp after every heartbeat response of a follower that is behind, and so for every read round. While it
// probes the follower, that is the same entries each time. This file makes a leader send each entry once instead.
//
// A repeated probe is replaced by two messages: the entries that are new, and an empty probe at the same index. The
// follower accepts or rejects the empty one as it would the original. Raft then leaves that index, and sends again
// whatever was lost. A follower that lacks disk space discards those entries too, so if raft returns to the same index,
// only the first entry is repeated, at a limited rate.

// sentAppends is what a leader has sent to one follower in one term.
type sentAppends struct {
	term uint64

	// The last MsgApp with entries, including its repetitions.
	open       bool   // it has been neither acknowledged nor given up as lost
	index      uint64 // of the entry before the first
	last       uint64
	lastTerm   uint64
	probeBytes int // of the largest repetition

	discarded uint64 // the first entry of a probe that did not arrive although the empty probe did; 0 for none
	doubted   bool   // a message may have been lost
	resendAt  int    // the tick from which that may cause the whole probe to be sent again

	snapshot         *raftpb.SnapshotMetadata // sent, and neither acknowledged nor rejected; see core_resend.go
	snapshotWithheld bool

	// The last MsgApp of any kind.
	end    uint64 // index of its last entry, or the one that it follows
	commit uint64 // up to which the follower can commit with it
	tick   int

	listener
}

// sentTo returns the record for the receiver and the term of m.
func (c *core) sentTo(m *raftpb.Message) *sentAppends {
	s := c.sentAppends[m.GetTo()]
	if s == nil || s.term != m.GetTerm() {
		s = &sentAppends{term: m.GetTerm(), tick: -1}
		c.sentAppends[m.GetTo()] = s
	}
	return s
}

// sendAppend sends what is new in a MsgApp from raft.
func (c *core) sendAppend(m *raftpb.Message) {
	s, n := c.sentTo(m), len(m.Entries)
	switch {
	case n == 0:
		if s.isNews(m) || s.tick != c.ticks {
			c.transmitAppend(s, m)
		}
	case s.open && m.GetIndex() == s.index && s.discarded == s.index+1 && c.probes(m.GetTo()):
		m.Entries = m.Entries[:1]
		if int64(c.ticks-s.tick)*c.allowanceBytes() >= entriesBytes(m.Entries) {
			c.transmitAppend(s, m)
		}
	case s.open && m.GetIndex() == s.index:
		c.repeatProbe(s, m)
	default:
		s.open, s.index, s.probeBytes = true, m.GetIndex(), 0
		s.last, s.lastTerm = m.Entries[n-1].GetIndex(), m.Entries[n-1].GetTerm()
		c.transmitAppend(s, m)
	}
}

// probes reports whether raft is probing a follower.
func (c *core) probes(id uint64) (probing bool) {
	c.node.WithProgress(func(follower uint64, _ raft.ProgressType, progress tracker.Progress) {
		probing = probing || follower == id && progress.State == tracker.StateProbe
	})
	return probing
}

// isNews reports whether m tells the follower more than the last MsgApp did.
func (s *sentAppends) isNews(m *raftpb.Message) bool {
	return len(m.Entries) > 0 || m.GetIndex() != s.end || min(m.GetCommit(), m.GetIndex()) > max(s.commit, s.inferred())
}

func (c *core) transmitAppend(s *sentAppends, m *raftpb.Message) {
	s.end, s.tick = m.GetIndex()+uint64(len(m.Entries)), c.ticks
	s.commit = min(m.GetCommit(), s.end)
	c.trails.markMissed(m.GetTo(), lastCommitted(m))
	c.send(m)
}

// repeatProbe sends the new part of a repeated probe, if it has one. The empty probe goes out at least once per tick.
func (c *core) repeatProbe(s *sentAppends, m *raftpb.Message) {
	size := 0
	for _, e := range m.Entries {
		size += wire.EntrySize(e)
	}
	s.probeBytes = max(s.probeBytes, size)
	rest := &raftpb.Message{
		Type: m.Type, From: m.From, To: m.To, Term: m.Term, Commit: m.Commit, Index: new(s.last), LogTerm: new(s.lastTerm),
		Entries: m.Entries[min(s.last-s.index, uint64(len(m.Entries))):],
	}
	if n := len(rest.Entries); n > 0 {
		s.last, s.lastTerm = rest.Entries[n-1].GetIndex(), rest.Entries[n-1].GetTerm()
	}
	if !s.isNews(rest) && s.tick == c.ticks {
		return
	}
	c.transmitAppend(s, rest)
	m.Entries = nil
	c.send(m) // last, because a follower that waits for its disk keeps only its newest rejection
}

// noteAppendResponse ends the probe that a MsgAppResp accepts.
func (c *core) noteAppendResponse(m *raftpb.Message) {
	s := c.sentAppends[m.GetFrom()]
	if s == nil || s.term != m.GetTerm() {
		return
	}
	c.allowSnapshot(m, s)
	if !m.GetReject() {
		s.stored = max(s.stored, m.GetIndex())
	}
	if !s.open || m.GetReject() || m.GetIndex() < s.index {
		return
	}
	s.open, s.doubted = false, false
	if s.probeBytes > 0 && m.GetIndex() == s.index {
		s.discarded = s.index + 1
	}
}

// doubt notes that a follower was unreachable or silent. If it has missed a part of the probe, it cannot say so before
// its next sync. It therefore gets the whole probe again, at most once per election timeout.
func (c *core) doubt(id uint64) {
	if s := c.sentAppends[id]; s != nil {
		s.doubted = true
	}
}

// unreachable tells raft that a MsgApp to a follower may have been lost.
func (c *core) unreachable(id uint64) {
	c.doubt(id)
	c.node.ReportUnreachable(id)
}

// stepHeartbeatResponse keeps raft from collecting up to 1 MiB of entries for a probe that would have no new one.
func (c *core) stepHeartbeatResponse(m *raftpb.Message) {
	if s := c.sentAppends[m.GetFrom()]; s != nil && s.term == c.standing.Term && c.standing.Leading {
		if m.GetTerm() == s.term {
			c.noteEcho(&s.listener, m)
		}
		c.awaitResponse(m.GetFrom(), s)
		if s.doubted && c.ticks >= s.resendAt {
			s.open, s.doubted, s.resendAt = false, false, c.ticks+c.set.ElectionTicks
		}
		if s.open && c.cannotGrow(s) {
			c.log.singleAt = s.index + 1
		}
	}
	_ = c.node.Step(m) // raft refuses the responses of unknown members
	c.log.singleAt = 0
}

// cannotGrow reports whether the probe is discarded, or has reached the end of the log or its size limit.
func (c *core) cannotGrow(s *sentAppends) bool {
	l := c.log
	if s.discarded == s.index+1 || s.last >= l.last() || s.last < l.index {
		return true
	}
	return s.probeBytes+wire.EntrySize(l.entries[s.last-l.index]) > messageBytesMax
}
