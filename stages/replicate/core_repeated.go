package replicate

import (
	"bytes"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
)

// Until a follower acknowledges a probe, etcd and older releases send it again after every heartbeat response, and so
// for every read. A follower with a stalled disk cannot acknowledge it. This file bounds what that costs the follower.

// detach keeps the parts of a MsgApp that outlive this turn from referencing the rest of its frame. Raft's response
// points to m.From until the next sync, and the log takes only the entries that it lacks.
func (c *core) detach(m *raftpb.Message) {
	m.From = new(m.GetFrom())
	if len(m.Entries) == 0 {
		return
	}
	overlaps := m.GetIndex() < max(c.log.last(), c.receivedLast)
	c.receivedLast = max(c.receivedLast, m.GetIndex()+uint64(len(m.Entries)))
	if !overlaps {
		return
	}
	m.Entries = slices.Clone(m.Entries)
	for i, e := range m.Entries {
		if !c.log.has(e) {
			m.Entries[i] = wire.NewEntry(e.GetType(), e.GetTerm(), e.GetIndex(), bytes.Clone(e.GetData()))
		}
	}
}

// has reports whether e is in the log, or was cut from it.
func (l *log) has(e *raftpb.Entry) bool {
	index := e.GetIndex()
	return index <= l.index || index <= l.last() && l.entries[index-l.index-1].GetTerm() == e.GetTerm()
}

// throttle delays a follower's heartbeat responses while they only cause repeated probes. A stalled etcd member sends
// none at all. The delay is at most half an election timeout, because the leader may need this member for its quorum.
type throttle struct {
	term, index uint64          // of the last MsgApp with entries
	debtBytes   int64           // of its repetitions; each tick pays off allowanceBytes, and a finished write the rest
	response    *raftpb.Message // the newest delayed one, which confirms the earlier read rounds too
}

// allowanceBytes is what repeated probes may cost per tick.
func (c *core) allowanceBytes() int64 { return 2 * messageBytesMax / int64(c.set.ElectionTicks) }

// noteAppend counts a MsgApp that begins where the previous one did.
func (t *throttle) noteAppend(m *raftpb.Message) {
	switch {
	case len(m.Entries) == 0:
	case m.GetTerm() == t.term && m.GetIndex() == t.index:
		t.debtBytes = min(t.debtBytes+entriesBytes(m.Entries), messageBytesMax)
	default:
		t.term, t.index, t.debtBytes = m.GetTerm(), m.GetIndex(), 0
	}
}

// confirmHeartbeat sends a MsgHeartbeatResp, or delays it.
func (c *core) confirmHeartbeat(m *raftpb.Message) {
	t := &c.throttle
	if m.GetTerm() == t.term && t.debtBytes > c.allowanceBytes() {
		t.response = m
		return
	}
	t.response = nil
	confirm(&c.out.confirmed, m)
	c.send(m)
}

// payDebt lowers the debt, and sends the delayed response if that is enough.
func (c *core) payDebt(bytes int64) {
	t := &c.throttle
	t.debtBytes = max(t.debtBytes-bytes, 0)
	if t.response != nil {
		c.confirmHeartbeat(t.response)
	}
}
