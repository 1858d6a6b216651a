package replicate

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// A follower does not trace the writes committed in its absence, because its spans would stretch those traces
// to the time of its return. The leader names it as missing instead. Nothing in this file affects replication.

// In heartbeat intervals. The leader's limits are wider, so that it marks every entry that the follower skips.
const (
	absenceTicks, leaderAbsenceTicks = 10, 8 // a longer silence is an absence
	burstTicks, leaderBurstTicks     = 5, 15 // for so long after it, messages may come from a socket's buffer
)

// absence is a follower's state. The zero value is that of a member which has just started.
type absence struct {
	term     uint64 // of the leader's last message
	heardAt  int64
	caughtUp bool   // an entry has arrived before its commit since the last absence
	missed   uint64 // the entries up to this index are not traced
	// A buffered message looks new, because its commit index is as old as its entries. So until burstEnd, an entry is
	// held, and traced only if it is acknowledged before its commit is known.
	burstEnd int64
	held     []noticed
}

// before reports whether a deadline is set and has not passed. The clock can be negative in virtual time.
func (t *trails) before(deadline int64) bool { return deadline != 0 && t.now < deadline }

// hearLeader notes a message, if it is one that leaders send. last is the end of this member's log.
func (t *trails) hearLeader(m *raftpb.Message, last uint64) {
	a, kind := &t.absence, m.GetType()
	if kind != raftpb.MsgApp && kind != raftpb.MsgHeartbeat && kind != raftpb.MsgSnap {
		return
	}
	absent := t.tick > 0 && t.now-a.heardAt > absenceTicks*t.tick
	if absent && m.GetTerm() == a.term {
		a.burstEnd = t.now + burstTicks*t.tick
	}
	a.term, a.heardAt = m.GetTerm(), t.now
	if absent || kind == raftpb.MsgSnap {
		a.caughtUp = false
	}
	if n := uint64(len(m.GetEntries())); !a.caughtUp && n > 0 {
		a.missed = max(a.missed, lastCommitted(m))
		a.caughtUp = !t.before(a.burstEnd) && m.GetIndex() <= last && m.GetIndex()+n > m.GetCommit()
	}
}

// lastCommitted returns the index of the last entry in a MsgApp that is already committed, or 0.
func lastCommitted(m *raftpb.Message) uint64 {
	if index := min(m.GetCommit(), m.GetIndex()+uint64(len(m.GetEntries()))); index > m.GetIndex() {
		return index
	}
	return 0
}

// markMissed notes on the leader that a follower may not trace the entries up to index, as after a snapshot.
func (t *trails) markMissed(peer, index uint64) {
	if index != 0 {
		t.Entries.SnapshotSent(peer, index)
	}
}

// noticeUnlessMissed passes on a sampled entry, holds it or drops it.
func (c *core) noticeUnlessMissed(n noticed) {
	switch a := &c.trails.absence; {
	case n.index <= a.missed:
	case c.trails.before(a.burstEnd) && !c.standing.Leading:
		a.held = append(a.held, n)
	default:
		c.out.noticed = append(c.out.noticed, n)
	}
}

// settleNoticed drops the held entries that are committed, and passes on those up to acked, or all after the burst.
func (c *core) settleNoticed(acked uint64) {
	a := &c.trails.absence
	a.held = slices.DeleteFunc(a.held, func(n noticed) bool {
		traced := n.index > c.commit && (n.index <= acked || !c.trails.before(a.burstEnd))
		if traced {
			c.out.noticed = append(c.out.noticed, n)
		}
		return traced || n.index <= c.commit
	})
}
