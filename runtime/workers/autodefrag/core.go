package autodefrag

import (
	"slices"
	"time"
)

const (
	routineInterval     = time.Hour
	routineFreeBytesMin = 64 << 20

	// After a failure, the delay doubles from the first of these values to the second.
	routineRetryMin, routineRetryMax = time.Minute, time.Hour
	urgentRetryMin, urgentRetryMax   = 2 * time.Second, 5 * time.Minute

	// alarmHoldMin gives the peers time to notice an alarm, and keeps it from flapping.
	alarmHoldMin = 3 * time.Second
	// peerWaitMax bounds how long a member keeps its alarm only because peers are still defragmenting.
	peerWaitMax = 5 * time.Minute

	// A compaction frees pages gradually, so a copy waits until their number has been steady for settleTime.
	settleTime    = 500 * time.Millisecond
	settleWaitMax = time.Minute
	// repackDelay lets a compaction show its effect before the member tries a copy with an unknown result.
	repackDelay = 10 * time.Second
)

// reason says why a member defragments.
type reason string

const (
	halfFree   reason = "half of the file is free"
	fitsQuota  reason = "the data in use fits the quota again"
	scattered  reason = "the file nears the quota although much of it is free"
	partlyUsed reason = "NOSPACE outlasted a compaction, which may have left pages partly empty"
)

// size is the size of the database file, and of its pages that are in use.
type size struct{ total, inUse int64 }

func (s size) free() int64 { return s.total - s.inUse }

// noise is the change in size that means nothing: every commit moves a few pages.
func (s size) noise() int64 { return min(max(s.total/100, 16<<10), 1<<20) }

// peer is another member. The flags are false if it is down or announces nothing.
type peer struct {
	id                         uint64
	due, defragmenting, fenced bool
}

// view is what a member knows at one moment.
type view struct {
	size
	compactRevision int64
	leader          uint64   // 0 if there is none
	untrusted       bool     // fenced, under repair, or in a cluster with a CORRUPT alarm
	volumeShort     bool     // a volume is down to its reserve
	noRoom          bool     // for a copy
	volumeAlarm     bool     // too few voters have disk space
	alarms          []uint64 // the other NOSPACE alarms, by member ID
	peers           []peer
}

// plan is what a member should do next. At most one of disarm and reason is set.
type plan struct {
	disarm []uint64 // the members whose NOSPACE alarms to disarm
	reason reason   // a defragmentation is due
	start  bool     // and it is this member's turn
	// postponed is the reason for a defragmentation that would be due if there were room for it.
	postponed reason
}

// core decides for one member.
type core struct {
	id    uint64
	quota int64 // 0 or less: none

	nearQuota, onlyNearQuota bool // see Config

	// From the views.
	previous     view
	shrankAt     time.Time // when the pages in use last became fewer
	compactedAt  time.Time // when the compaction revision last changed during an alarm; zero after a copy
	dueSince     time.Time
	alarmSince   time.Time // of the member's own alarm
	fittingSince time.Time // since when only the peers keep that alarm active

	// From the attempts.
	before, after size // of the last successful one
	succeededAt   time.Time
	endedAt       time.Time
	took          time.Duration
	failures      int // consecutive
}

// step returns the plan for v. The caller reports a defragmentation to ended.
func (c *core) step(now time.Time, v view) plan {
	c.observe(now, v)
	if v.untrusted || v.leader == 0 {
		c.dueSince = time.Time{}
		return plan{}
	}
	if orphans := c.orphans(v); len(orphans) > 0 && !c.onlyNearQuota {
		return plan{disarm: orphans}
	}
	why, postponed := c.due(now, v), reason("")
	if v.noRoom {
		why, postponed = "", why
	}
	c.dueSince = since(c.dueSince, now, why != "")
	// A routine defragmentation can wait, but an urgent one keeps the next write from raising the alarm again.
	if why != fitsQuota && !c.onlyNearQuota && c.mayDisarm(now, v) {
		return plan{disarm: []uint64{c.id}}
	}
	if why == "" {
		return plan{postponed: postponed}
	}
	settled := now.Sub(c.shrankAt) >= settleTime || now.Sub(c.dueSince) >= settleWaitMax
	ahead := slices.ContainsFunc(v.peers, func(p peer) bool { return p.defragmenting || p.due && p.id < c.id })
	return plan{reason: why, start: settled && !ahead}
}

// since returns the time from which a condition has held, given its earlier value. It is zero if it does not hold.
func since(earlier, now time.Time, holds bool) time.Time {
	switch {
	case !holds:
		return time.Time{}
	case earlier.IsZero():
		return now
	}
	return earlier
}

func (c *core) observe(now time.Time, v view) {
	if v.inUse < c.previous.inUse-v.noise() {
		c.shrankAt = now
	}
	if len(v.alarms) == 0 && !v.volumeAlarm {
		c.compactedAt = time.Time{}
	} else if v.compactRevision > c.previous.compactRevision {
		c.compactedAt = now
	}
	own := slices.Contains(v.alarms, c.id)
	c.alarmSince = since(c.alarmSince, now, own)
	c.fittingSince = since(c.fittingSince, now, own && c.fits(v.total))
	c.previous = v
}

// fits reports whether a file of this size is below 80% of the quota.
func (c *core) fits(bytes int64) bool { return c.quota <= 0 || bytes < c.quota-c.quota/5 }

// orphans returns, on the leader, the alarms of IDs that are not members. They were removed, or belong to the cluster
// that a restored snapshot came from. The alarms of fenced members count too, because those cannot defragment. No
// member ever has the ID 0, so that alarm is an operator's.
func (c *core) orphans(v view) (ids []uint64) {
	if v.leader != c.id {
		return nil
	}
	for _, id := range v.alarms {
		if id != 0 && id != c.id && !slices.ContainsFunc(v.peers, func(p peer) bool { return p.id == id && !p.fenced }) {
			ids = append(ids, id)
		}
	}
	return ids
}

// mayDisarm waits for the peers, because one whose file is still large would raise its own alarm at the next write.
func (c *core) mayDisarm(now time.Time, v view) bool {
	if c.fittingSince.IsZero() || now.Sub(c.alarmSince) < alarmHoldMin {
		return false
	}
	busy := slices.ContainsFunc(v.peers, func(p peer) bool { return p.due || p.defragmenting })
	return !busy || now.Sub(c.fittingSince) >= peerWaitMax
}

// due returns the reason to defragment now, if there is one.
func (c *core) due(now time.Time, v view) reason {
	recent := !c.succeededAt.IsZero() && now.Sub(c.succeededAt) < routineInterval
	changed := v.inUse < c.before.inUse-v.noise() || v.total > c.after.total+v.noise() // or the copy would be the same
	switch {
	case recent && !changed || !c.rested(now, urgentRetryMin, urgentRetryMax):
	case c.wouldHelp(v) && !c.onlyNearQuota:
		return fitsQuota
	case c.nearQuota && Scattered(v.total, v.inUse, c.quota):
		return scattered
	}
	if recent || c.onlyNearQuota || !c.rested(now, routineRetryMin, routineRetryMax) {
		return ""
	}
	if v.free() >= routineFreeBytesMin && v.free() >= v.inUse {
		return halfFree
	}
	// Deleting every other key frees almost no page. Only a copy shows how much room is left in them.
	if !c.fits(v.inUse) && !c.compactedAt.IsZero() && now.Sub(c.compactedAt) >= repackDelay {
		return partlyUsed
	}
	return ""
}

// Scattered reports whether a file has reached 80% of the quota while 15% of the quota is free inside it. A large value
// needs adjacent free pages, so such a file can grow to the quota however often it is compacted.
func Scattered(total, inUse, quota int64) bool {
	return quota > 0 && total >= quota-quota/5 && total-inUse >= quota/20*3
}

// wouldHelp reports whether writes are rejected, or are about to be, and a copy would remove this member as a cause.
func (c *core) wouldHelp(v view) bool {
	if !c.fits(v.inUse) {
		return false
	}
	if !c.fits(v.total) { // the alarm may be another member's
		return len(v.alarms) > 0 || v.volumeShort || v.total >= c.quota
	}
	// The volume is short, or one write is larger than a fifth of the quota.
	return (v.volumeShort || !c.alarmSince.IsZero()) && v.free() >= max(v.total/5, 2*v.noise())
}

// rested reports whether the pause after the last attempt is over. It is at least as long as that attempt.
func (c *core) rested(now time.Time, retryMin, retryMax time.Duration) bool {
	pause := c.took
	if c.failures > 0 {
		pause = max(pause, min(retryMin<<min(c.failures-1, 10), retryMax))
	}
	return c.endedAt.IsZero() || now.Sub(c.endedAt) >= pause
}

// attempt is a defragmentation that has ended.
type attempt struct {
	began, ended  time.Time
	before, after size
	failed        bool
}

// ended records an attempt. A failure does not count towards the hourly limit.
func (c *core) ended(a attempt) {
	c.endedAt, c.took, c.dueSince = a.ended, a.ended.Sub(a.began), time.Time{}
	if a.failed {
		c.failures++
		return
	}
	c.before, c.after, c.succeededAt, c.failures, c.compactedAt = a.before, a.after, a.ended, 0, time.Time{}
}
