package pacer

import (
	"math"
	"slices"
	"time"
)

const (
	// portionMin is the largest write that cloud volumes count as one operation. Smaller portions would cost more
	// operations and save no time.
	portionMin, portionMax = 256 << 10, 4 << 20
	// portionLimit bounds a portion that has grown to keep up with the log. On a saturated volume a larger one gains
	// nothing, and each would take longer than the last.
	portionLimit = 8 << 20
	// restRatioMax leaves a job a fifth of the time, however slow the log is.
	restRatioMax = 4
	// RestMax is the longest wait for a permit.
	RestMax = time.Second
	// idleAfter is the time without a sync after which the log needs no protection.
	idleAfter = time.Second
	// quietRatio is how many portions must fit into a gap between syncs for the next one to be doubled.
	quietRatio = 4
	// slackMin is the delay of a sync that is always tolerated.
	slackMin = 5 * time.Millisecond
	// lead is how many bytes a job moves, at least, for each byte of the log. Jobs clean up after the log or hold
	// space while it grows, so they must be faster.
	lead = 2
	// rateWindow is the time constant of the log's rate.
	rateWindow = 2 * time.Second
	// horizon ends pacing when the log's present rate would use up the room in less time.
	horizon = 2 * time.Minute
)

// Core makes the pacer's decisions. Times are readings of one monotonic clock. The zero value is ready to use.
type Core struct {
	jobs []*Share

	syncing      bool // a sync is in progress
	syncingSince time.Duration

	synced   bool // the log has had a sync
	syncedAt time.Duration
	rate     float64 // of the log, in bytes a second, at syncedAt
	// The smoothed duration of a sync while no job runs, and its mean deviation, as TCP estimates a round trip.
	mean, deviation time.Duration
}

// Share is what one job may take of the volume. Jobs differ in what a byte costs, so each has its own. They share the
// volume because all of them follow the same syncs.
type Share struct {
	portion   int64
	restRatio float64 // of a rest to the portion before it
	restUntil time.Duration
	delayed   bool // the job has delayed the log at least once

	// Since the previous portion ended.
	syncs int
	delay time.Duration // of those syncs, beyond the usual
}

// Need says how pressing a job is.
type Need struct {
	Urgent    bool  // for a reason of the job's own
	RoomBytes int64 // that can be written before the quota or a volume's reserve is near
}

// Permit is the decision on a job's next portion.
type Permit struct {
	Paced  bool          // if not, the job runs at full speed, and Wait and Bytes are 0
	Urgent bool          // it does so although the log is in use
	Wait   time.Duration // before the portion
	Bytes  int64
}

// Begin adds a job.
func (c *Core) Begin() *Share {
	s := &Share{portion: portionMin, restRatio: 1, restUntil: math.MinInt64} // a virtual clock can be negative
	c.jobs = append(c.jobs, s)
	return s
}

// End removes a job.
func (c *Core) End(s *Share) {
	c.jobs = slices.DeleteFunc(c.jobs, func(other *Share) bool { return other == s })
}

// Syncing records a write and sync of the log that begins at now.
func (c *Core) Syncing(now time.Duration) { c.syncing, c.syncingSince = true, now }

// Synced records a write and sync of the log that ended at now.
func (c *Core) Synced(now, took time.Duration, bytes int64) {
	c.rate = c.rateAt(now) + float64(bytes)/rateWindow.Seconds()
	c.syncing, c.synced, c.syncedAt = false, true, now
	for _, s := range c.jobs {
		s.syncs++
		s.delay += max(took-c.Usual(), 0)
	}
	if len(c.jobs) == 0 {
		c.deviation += ((took - c.mean).Abs() - c.deviation) / 32
		c.mean += (took - c.mean) / 32
	}
}

// Usual returns the longest sync that the volume explains without any job.
func (c *Core) Usual() time.Duration { return c.mean + max(2*c.deviation, slackMin) }

func (c *Core) rateAt(now time.Duration) float64 {
	return c.rate * math.Exp(-max(now-c.syncedAt, 0).Seconds()/rateWindow.Seconds())
}

// Permit decides on a job's next portion. A job that must wait asks again meanwhile, because its need can change.
func (c *Core) Permit(now time.Duration, s *Share, need Need) Permit {
	if !c.syncing && (!c.synced || now-c.syncedAt >= idleAfter) {
		return Permit{}
	}
	if need.Urgent || float64(need.RoomBytes) < c.rateAt(now)*horizon.Seconds() {
		return Permit{Urgent: true}
	}
	return Permit{Paced: true, Wait: max(s.restUntil, now) - now, Bytes: s.portion}
}

// Done records a portion that kept the volume busy for took, until now. If the log was delayed, the next portion is
// halved and the rest doubles. Otherwise the rest shrinks slowly. The portion grows only once the rest is gone: a volume
// that limits its rate shows that late, and then delays the log by a whole portion. Beside a log that rarely syncs, a
// job speeds up quickly until its first delay.
func (c *Core) Done(now time.Duration, s *Share, took time.Duration, bytes int64) {
	switch {
	case s.delay > took/8 || c.syncing && now-c.syncingSince >= idleAfter:
		s.portion, s.delayed = max(s.portion/2, portionMin), true
		s.restRatio = min(max(2*s.restRatio, 1), restRatioMax)
	case !s.delayed && !c.syncing && now-c.syncedAt > quietRatio*took:
		s.portion, s.restRatio = 2*s.portion, s.restRatio/2
	case s.syncs == 0: // nothing was delayed, but that is no evidence for a larger portion
		s.restRatio *= 7.0 / 8
	default:
		s.restRatio *= 7.0 / 8
		if s.restRatio < 1.0/16 {
			s.portion += s.portion / 16
		}
	}
	s.syncs, s.delay = 0, 0
	rest := min(s.restRatio*took.Seconds(), RestMax.Seconds())

	// To keep its lead, a job first gives up its rest, and only then takes larger portions.
	needed := lead * c.rateAt(now)
	if needed > 0 {
		rest = max(min(rest, float64(bytes)/needed-took.Seconds()), 0)
	}
	s.portion = max(min(s.portion, portionMax), int64(min(needed*took.Seconds(), portionLimit)))
	s.restUntil = now + time.Duration(rest*float64(time.Second))
}
