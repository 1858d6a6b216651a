package replicate

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// An entry stays in memory until it is applied. Propose holds back this member's own clients when apply is slow. This
// file holds back the entries that come from other members, but only under a memory limit: the quorum may need them.

// applyBehind reports whether too many committed entries wait for apply. They need no further message, so this state
// ends by itself. Uncommitted entries must not count: they may need a new leader's first entry to commit them.
func (c *core) applyBehind() bool {
	return c.set.ApplyBytesMax > 0 && c.log.applicable > c.set.ApplyBytesMax
}

// dropsAppend reports whether a MsgApp must be dropped because the disk or apply is too far behind.
//
// While apply is behind, that includes an empty MsgApp beyond the end of the log. Its rejection would make the leader
// probe, and resend a full message after every heartbeat and read round. A new leader's empty entry passes, because
// reads wait for it.
func (c *core) dropsAppend(m *raftpb.Message) bool {
	hasData := func(e *raftpb.Entry) bool { return len(e.GetData()) > 0 }
	return len(m.GetEntries()) > 0 && c.appendBytes > c.set.AppendBytesMax ||
		c.applyBehind() && (m.GetIndex() > c.log.last() || slices.ContainsFunc(m.GetEntries(), hasData))
}

// delaysForwarded reports whether a forwarded proposal that has been held for so many ticks must wait for this leader's
// apply. Followers limit their proposals in flight, so a delay slows them down. It ends after half an election timeout,
// because a leader whose database has stalled must not stop the other members' writes. Half of the room for held
// proposals is kept for a change of leader.
func (c *core) delaysForwarded(heldTicks int) bool {
	return c.standing.Leading && c.applyBehind() && heldTicks < c.set.ElectionTicks/2 && c.heldBytes < heldBytesMax/2
}
