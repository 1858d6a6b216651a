package backup

import (
	"slices"
	"time"
)

// retryMin is the delay after the first failure. It doubles with each further one, up to the interval.
const retryMin = time.Second

// health is what the member knows about its own data.
type health struct {
	fenced         bool
	mismatch       bool      // members disagree, and it is not resolved
	passBegan      time.Time // of the scrub pass in progress; zero if there is none
	cleanPassBegan time.Time // of the latest clean pass
}

// core decides when to take a backup and which backups to delete. Lists of files hold this member's, oldest first.
//
// Checksums cannot reveal damage that was in the database before a backup, so the core keeps one backup that a scrub
// pass has vouched for. A clean pass vouches for a backup only if it began after the backup and read the same
// database. A repair replaces the database, so a fence or a mismatch disqualifies all earlier backups. So does a
// restart, because the core does not know what happened before it.
type core struct {
	interval time.Duration
	keep     int // 0 keeps all

	due   time.Time
	retry time.Duration // the last delay after a failure; 0 after a success

	health       health
	trustedSince time.Time // earlier backups cannot be vouched for
	vouched      string    // file name; empty if there is none
	recorded     string    // what a restart would read as vouched; it lags if the directory cannot be written
}

func newCore(now time.Time, interval time.Duration, keep int) *core {
	return &core{interval: interval, keep: keep, due: now, trustedSince: now.Truncate(time.Millisecond)}
}

// resume continues the schedule of an earlier run, and returns the time of its last backup, if any. It ignores files
// dated in the future: after a clock error they would postpone all backups.
func (c *core) resume(now time.Time, files []file, vouched string) (last time.Time) {
	c.vouched, c.recorded = vouched, vouched
	for _, f := range slices.Backward(files) {
		if age := now.Sub(f.taken); age >= 0 {
			c.due = now.Add(c.interval - age) // keeps the monotonic reading of now
			return f.taken
		}
	}
	return time.Time{}
}

// observe records the member's health, and reports whether another clean pass has ended.
func (c *core) observe(now time.Time, h health) (passed bool) {
	if h.fenced || h.mismatch {
		c.trustedSince = now
	}
	passed = !h.cleanPassBegan.Equal(c.health.cleanPassBegan)
	c.health = h
	return passed
}

func (c *core) isDue(now time.Time) bool { return !now.Before(c.due) }

// succeeded schedules the next backup. Backups that are slow for their interval take at most half of the time.
func (c *core) succeeded(began, now time.Time) {
	c.retry = 0
	c.due = began.Add(max(c.interval, 2*now.Sub(began)))
}

// failed schedules the next attempt and returns the delay.
func (c *core) failed(now time.Time) time.Duration {
	c.retry = min(max(2*c.retry, retryMin), c.interval)
	c.due = now.Add(c.retry)
	return c.retry
}

// vouch credits the latest clean pass to a backup, and reports whether c.vouched changed.
func (c *core) vouch(files []file) bool {
	name := c.candidate(files, c.health.cleanPassBegan)
	if name == "" || name == c.vouched {
		return false
	}
	c.vouched = name
	return true
}

// candidate returns the name of the newest backup that a pass that began at the given time can vouch for, or "".
func (c *core) candidate(files []file, passBegan time.Time) string {
	for _, f := range slices.Backward(files) {
		if f.before(passBegan) && !f.taken.Before(c.trustedSince) {
			return f.name()
		}
	}
	return ""
}

// newest returns the most recent backup of the current data, which has reached the given revision.
func newest(files []file, now time.Time, revision int64) (file, bool) {
	for _, f := range slices.Backward(files) {
		if !f.taken.After(now) && f.revision <= revision {
			return f, true
		}
	}
	return file{}, false
}

// expired returns the backups to delete, given that latest is the most recent one.
func (c *core) expired(files []file, latest file) []file {
	if c.keep == 0 || c.health.fenced || c.health.mismatch {
		return nil
	}
	// Without the second, a pass that lasts longer than keep intervals would find nothing left to vouch for.
	spared := []string{c.vouched, c.candidate(files, c.health.passBegan), c.recorded}
	// A higher revision predates a restore or a lost data directory, and may be the only copy of its data.
	older := slices.DeleteFunc(slices.Clone(files), func(f file) bool {
		return !f.taken.Before(latest.taken) || f.revision > latest.revision
	})
	return slices.DeleteFunc(older[:max(len(older)-(c.keep-1), 0)], func(f file) bool {
		return slices.Contains(spared, f.name())
	})
}
