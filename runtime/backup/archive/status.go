package archive

import (
	"cmp"
	"time"

	"sluice/runtime/backup/archive/format"
	"sluice/runtime/workers/announce"
)

const (
	// problemAfter is how long a problem lasts before it is announced.
	problemAfter = time.Minute
	// gapNoticeFor is how long a gap is announced. Nothing can close it, but an operator should hear of it.
	gapNoticeFor = time.Hour
	// stuckAfter is how long a base or a pruning pass may run before that is a problem.
	stuckAfter = 6 * time.Hour
)

const refusal = "the archive is encrypted, but this member has no --archive-recipient; " +
	"set it, or set it to " + format.Plain + " to turn encryption off"

// reporter is the state that only the status needs.
type reporter struct {
	keysDiffer   bool
	problemSince time.Time
	gapAt        time.Time
	gapRevision  int64
}

func (c *core) status(now time.Time) announce.Archive {
	s := announce.Archive{
		History: c.history, Index: c.archived, Lag: c.lag(now), Uploading: c.active, Gap: c.gap(),
		Base: c.baseIndex, Wanted: c.wanted, Keys: c.keys, Idle: c.idleBeforeBacklog(),
	}
	if c.keeps != nil {
		s.Keeps = new(c.keeps)
	}
	if len(c.ages.Bases) > 0 {
		s.Ages = new(announce.Ages(c.ages))
	}
	if c.gapRevision != 0 && now.Sub(c.gapAt) < gapNoticeFor {
		s.GapBefore = c.gapRevision
	}
	s.Error, s.Failing = c.blocked(now)
	if text, lasting := c.basing.trouble(now, stuckAfter); lasting {
		s.BaseError = text
	} else if s.Failing && !c.oriented() {
		s.BaseError = s.Error
	}
	if problem := c.problem(now); problem == "" {
		c.problemSince = time.Time{}
	} else {
		c.problemSince = cmp.Or(c.problemSince, now)
		if now.Sub(c.problemSince) >= problemAfter || c.refuses() {
			s.Problem = problem
		}
	}
	return s
}

// blocked returns what keeps this member from archiving changes, and whether another member should try.
func (c *core) blocked(now time.Time) (text string, lasting bool) {
	switch {
	case c.refuses():
		return refusal, true
	case !c.oriented():
		return c.surveying.trouble(now, hungAfter)
	case (c.cursor.Index == 0 || c.rootless) && c.basing.failure != nil:
		return c.basing.trouble(now, stuckAfter)
	case c.cursor.Index == 0 && c.broken != nil:
		return c.broken.Error(), false
	}
	return c.logging.trouble(now, hungAfter)
}

// problem returns a fault that the lag may not show.
func (c *core) problem(now time.Time) string {
	if c.refuses() {
		return refusal
	}
	if c.keysDiffer {
		return "the members have different --archive-recipient settings"
	}
	if text, _ := c.surveying.trouble(now, hungAfter); text != "" {
		return "cannot check the archive: " + text
	}
	if text, _ := c.basing.trouble(now, stuckAfter); text != "" {
		return "cannot upload a base snapshot: " + text
	}
	if text, _ := c.pruning.trouble(now, stuckAfter); text != "" {
		return "cannot prune: " + text
	}
	if text, _ := c.logging.trouble(now, hungAfter); text != "" {
		return "cannot upload the log: " + text
	}
	if c.oriented() && c.baseWanted() {
		return "waiting for a base snapshot that was requested, or that new recipients need"
	}
	return ""
}
