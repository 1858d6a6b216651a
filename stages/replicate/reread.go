package replicate

import (
	"math"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// How a follower gets what memory no longer holds: raft asks the log for entries and is refused (past.missed); seek
// orders a range of them from the reader, one at a time; reread takes them in as the window and has raft try again at
// once. A follower's own next sign of life would do the same, a heartbeat later.

// rereadBytesMax bounds one window, unless the log's bound is smaller; a larger single entry is one by itself.
const rereadBytesMax = 8 << 20

// seek orders what the next follower needs that was refused something. Called once per turn, after raft is drained.
func (c *core) seek() {
	if c.reading || !c.log.past.missed {
		return
	}
	c.log.past.missed = false
	id, first := c.nextBehind()
	if id == 0 {
		return
	}
	c.reading, c.readFor, c.readFirst = true, id, first
	last := c.log.index
	c.out.reread = &Reread{
		First: first, Last: last, Terms: c.log.past.terms(first, last), BytesMax: min(rereadBytesMax, c.set.LogBytesMax),
	}
}

// nextBehind returns the follower after the one that was read for last, in the order of ids, to which raft could send
// entries if they were here, and the first of them. 0 is nobody.
func (c *core) nextBehind() (id, first uint64) {
	if !c.leads() {
		return 0, 0
	}
	c.node.WithProgress(func(follower uint64, _ raft.ProgressType, pr tracker.Progress) {
		ready := pr.RecentActive && pr.State != tracker.StateSnapshot && !pr.IsPaused()
		if !ready || pr.Next <= c.log.past.index || pr.Next > c.log.index || c.log.past.holds(pr.Next) {
			return
		}
		if id == 0 || id <= c.readFor && follower > c.readFor {
			id, first = follower, pr.Next
		}
	})
	return id, first
}

// reread takes the reader's answer. What cannot be read is given up: whoever needs it is sent a snapshot.
func (c *core) reread(r Rereadings) {
	c.reading = false
	if r.Err != nil && c.readFirst > c.log.past.index { // entries that were given up meanwhile may be purged
		c.log.past.forget(math.MaxUint64, 0)
		c.out.unreadable = r.Err
		return
	}
	if !c.leads() || !c.log.past.open(r.Entries, c.log.index) {
		return // led, forgot or was overtaken meanwhile
	}
	c.out.rereadBytes += c.log.past.windowBytes
	for id := c.nextWithin(0); id != 0; id = c.nextWithin(id) {
		c.resume(id)
	}
	c.log.past.missed = true // for the others, or for the same one
}

// nextWithin returns the first follower behind after that raft could send the window to, 0 for none.
func (c *core) nextWithin(after uint64) (id uint64) {
	c.node.WithProgress(func(follower uint64, _ raft.ProgressType, pr tracker.Progress) {
		if id == 0 && follower > after && pr.RecentActive && pr.State != tracker.StateSnapshot && c.log.past.holds(pr.Next) {
			id = follower
		}
	})
	return id
}

// resume has raft send a follower what it can of the window. It does so for a heartbeat's answer, one message at a time.
// This one tells raft nothing that it does not know: the follower counts as active already.
func (c *core) resume(id uint64) {
	term := c.node.BasicStatus().GetTerm()
	for next := c.nextOf(id); c.log.past.holds(next); {
		_ = c.node.Step(&raftpb.Message{Type: raftpb.MsgHeartbeatResp.Enum(), From: new(id), To: new(c.set.ID), Term: new(term)})
		was := next
		if next = c.nextOf(id); next == was {
			return // raft waits for the answer to what it has sent
		}
	}
}

// nextOf returns the next entry that raft would send to a follower.
func (c *core) nextOf(id uint64) (next uint64) {
	c.node.WithProgress(func(follower uint64, _ raft.ProgressType, pr tracker.Progress) {
		if follower == id {
			next = pr.Next
		}
	})
	return next
}

// closeWindow gives the window up once no follower will ask for any of it. Called once per tick.
func (c *core) closeWindow() {
	w := c.log.past.window
	if len(w) == 0 {
		return
	}
	last, wanted := w[len(w)-1].GetIndex(), false
	c.node.WithProgress(func(_ uint64, _ raft.ProgressType, pr tracker.Progress) {
		wanted = wanted || pr.RecentActive && pr.State != tracker.StateSnapshot && pr.Next <= last && pr.Next > c.log.past.index
	})
	if !wanted || !c.leads() {
		c.log.past.close()
	}
}
