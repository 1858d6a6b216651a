package replicate

import "slices"

// needsDisk reports whether a stall of this member's disk makes something wait, or soon will: half of UnsyncedBytesMax
// is used, a membership change is under way, a follower needs a snapshot or entries from the WAL, or apply has stopped.
func (c *core) needsDisk() bool {
	changes := len(c.gate.pending) > 0 || slices.ContainsFunc(c.held, func(h held) bool { return changesConf(h.entries) })
	return c.log.synced.bytesAfter >= c.set.UnsyncedBytesMax/2 || changes || c.wantedFor > 0 || c.reading ||
		c.applyWait.ticks > c.set.ElectionTicks/2
}

// applyWait measures for how long apply has finished none of the committed entries.
type applyWait struct {
	applied uint64
	ticks   int
}

func (w *applyWait) tick(l *log) {
	if l.applied != w.applied || l.applied == l.committed {
		*w = applyWait{applied: l.applied}
		return
	}
	w.ticks++
}
