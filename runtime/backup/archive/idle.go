package archive

import (
	"time"

	"sluice/runtime/backup/archive/format"
	"sluice/runtime/workers/announce"
)

// The first idle record follows a change after idlePauseMin. The pause then doubles up to idlePauseMax.
const (
	idlePauseMin = 2 * time.Second
	idlePauseMax = 10 * time.Second
)

// idle reports whether everything is archived, and nothing has changed for a while.
func (c *core) idle(now time.Time) bool {
	return !c.pending() && now.Sub(c.newest().time) >= idlePauseMin
}

// notingDue reports whether to renew the idle record. A busy cluster only looks for stop records to delete.
func (c *core) notingDue(now time.Time) bool {
	pause := surveyInterval
	if c.idle(now) {
		pause = min(max(c.noting.began.Sub(c.newest().time), idlePauseMin), idlePauseMax)
	}
	return now.Sub(c.noting.began) >= pause-tick/4 && c.noting.start(now) // ticks are not exact
}

// idleRecord returns the record for the start of the running job. Since then, a quorum has confirmed that the entry at
// applied was the last.
func (c *core) idleRecord(applied uint64) (r format.Idle, ok bool) {
	last, at := c.newest(), c.clock.stamp(c.noting.began, c.noting.began)
	r = format.Idle{Index: last.changed, Revision: last.revision, Time: at.earliest, Member: c.id}
	return r, last.index >= applied && !c.pending()
}

// stopRecord returns the record that a stopping voter leaves.
func (c *core) stopRecord(in cluster) (r format.Idle, ok bool) {
	last, at := c.newest(), c.clock.stamp(in.now, in.now)
	r = format.Idle{Index: last.changed, Revision: last.revision, Time: at.time, Member: c.id, Voters: in.voters}
	return r, in.ready && in.voter && !in.fenced && !c.refuses() && c.history != "" && c.used
}

// idleBeforeBacklog returns what this member knows about the time of the first change that is not archived.
func (b *backlog) idleBeforeBacklog() *announce.Idle {
	for _, m := range b.marks {
		if m.changed <= b.archived {
			continue
		}
		if b.archived == 0 || b.forgotten > b.archived || m.stamp.earliest.IsZero() {
			return nil
		}
		return &announce.Idle{Index: b.archived, Until: m.stamp.earliest}
	}
	return nil
}

// narrow improves the bounds of the marks after the cursor with what the archive and the peers know. A member that has
// restarted does not know when it applied its backlog.
func (c *core) narrow(marks []mark, in cluster) {
	known := []announce.Idle{c.recorded}
	for _, p := range in.peers {
		if p.Idle != nil && p.History == c.history {
			known = append(known, *p.Idle)
		}
	}
	for i := range marks {
		s := &marks[i].stamp
		for _, idle := range known {
			if idle.Index <= c.cursor.Index && idle.Until.After(s.earliest) && !idle.Until.After(s.time) {
				s.earliest = idle.Until
			}
		}
	}
}
