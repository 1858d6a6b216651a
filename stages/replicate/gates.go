package replicate

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"sluice/mailbox"
)

// gateMeters measure the limits that make entries wait in this stage. Run writes them.
type gateMeters struct {
	persist    mailbox.Gate // entries without a credit for persist
	apply      mailbox.Gate // entries without a credit for apply, and forwarded proposals that wait for it
	membership mailbox.Gate // held membership changes, and entries behind one whose commit index is not durable
	unsynced   mailbox.Gate // committed entries beyond UnsyncedBytesMax, which wait for this member's sync
	held       mailbox.Gate // proposals that raft does not take while leadership moves
	window     mailbox.Gate // followers with the maximum of unacknowledged appends, sampled at each tick
}

// Gates returns the limits of this stage that can make entries wait, apart from its mailboxes, by name.
func (s *Stage) Gates() map[string]*mailbox.Gate {
	return map[string]*mailbox.Gate{
		"mailbox-persist":     &s.gates.persist,
		"mailbox-apply":       &s.gates.apply,
		"membership-sync":     &s.gates.membership,
		"raft-unsynced-bytes": &s.gates.unsynced,
		"leader-change":       &s.gates.held,
		"follower-window":     &s.gates.window,
	}
}

// set records what is left waiting at the end of a turn.
func (g *gateMeters) set(c *core) {
	var appends, work, unled, delayed, changes int
	for i := range c.appends {
		appends += len(c.appends[i].Entries)
	}
	for i := range c.work {
		work += len(c.work[i].batch.Entries)
	}
	for i := range c.held {
		switch h := &c.held[i]; {
		case h.unsent != 0 || c.unled():
			unled += len(h.entries)
		case changesConf(h.entries):
			changes++
		default:
			delayed += len(h.entries)
		}
	}
	g.persist.Set(appends)
	g.unsynced.Set(c.beyondUnsyncedMax())
	g.held.Set(unled)
	if c.credits.apply > 0 {
		g.apply.Set(delayed)
		g.membership.Set(changes + work)
	} else {
		g.apply.Set(delayed + work)
		g.membership.Set(changes)
	}
}

// beyondUnsyncedMax counts the committed entries that UnsyncedBytesMax holds back. The value 0 is no limit, but a
// choice to wait.
func (c *core) beyondUnsyncedMax() int {
	if c.set.UnsyncedBytesMax == 0 || c.commit <= c.log.stable.index || c.log.restoring() {
		return 0
	}
	return int(c.commit - c.log.stable.index)
}

func pausedFollowers(status *raft.Status) (n int) {
	for _, p := range status.Progress {
		if p.State == tracker.StateReplicate && p.IsPaused() {
			n++
		}
	}
	return n
}
