package restore

import (
	"fmt"
	"time"

	"sluice/stages/apply/members"
)

// revisionMax is the highest revision that a bump may reach. It leaves half of the range for later writes.
const revisionMax = 1 << 62

// bump returns the restored cluster's revision.
func bump(revision int64, by uint64) (int64, error) {
	if by > uint64(max(revisionMax-revision, 0)) {
		return 0, fmt.Errorf("--bump-revision %d would raise revision %d above %d", by, revision, int64(revisionMax))
	}
	return revision + int64(by), nil
}

// plainMax is the highest revision that every known client handles. Lua prints a larger number with an exponent and
// drops its last digits, so APISIX's client would watch and compare at the wrong revision.
const plainMax = 1e14 - 1

// marginMin is the least that is added to a revision which is ahead of the clock.
const marginMin = 1_000_000_000

// NextRevision returns the revision with which a cluster begins after a restore or a forced start. known is the highest
// revision of which there is a record.
//
// The result is the reading of a clock that counts 100,000 a second. It does not depend on the source, so it exceeds
// whatever earlier clusters have reached from any source, as long as they took fewer writes than that on average.
//
// A known revision can be ahead of the clock, because a clock is or was wrong or because of an explicit bump. It then
// moves a part of the way to a point that leads the clock, so that the result still grows with the time.
func NextRevision(known int64, now time.Time) int64 {
	least := known + marginMin
	towards := func(point, divisor int64) int64 { return max(least, least+(point-least)/divisor) }
	if known > plainMax { // as after a restore by 0.8.0, which counted microseconds
		reading := min(now.UnixMicro(), 1<<52) // JavaScript's numbers are exact below 1 << 53
		return max(reading, towards(reading+1e11, 8))
	}
	// The clock starts at the lead that 0.9.0 and 0.10.0 could take, and stops in 2057 to stay below plainMax.
	const start, readingMax, lead = 1e12, 99e12, 5e11
	epoch := time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC)
	reading := min(start+int64(now.Sub(epoch)/(10*time.Microsecond)), readingMax)
	if known < reading {
		return reading
	}
	return towards(reading+lead, 3)
}

// firstRevision returns the first revision of a cluster of size members, which are each restored from revision source.
func (c *Config) firstRevision(source int64, size int, earlier setAside, now time.Time) (int64, error) {
	next := NextRevision(max(source, earlier.revision), now)
	remedy := fmt.Sprintf("run this command on every member with --bump-revision=%d. That value comes from the clock, "+
		"and is for this source and this attempt only", next-source)
	switch {
	case c.BumpByClock && size == 1:
		return next, nil
	case c.BumpByClock:
		return 0, fmt.Errorf("the %d members must agree on a revision that clients have never seen: %s", size, remedy)
	}
	revision, err := bump(source, c.RevisionBump)
	if err == nil && c.RevisionBump > 0 && revision <= earlier.revision {
		return 0, fmt.Errorf("the cluster would begin at revision %d, but %s has reached revision %d, so watchers could "+
			"miss events. If no client has seen that data, move it out of the data directory. Otherwise %s",
			revision, earlier.path, earlier.revision, remedy)
	}
	return revision, err
}

// checkNewIdentity refuses member IDs of the backup's cluster. They result from reusing its token, so an empty member
// would get the old cluster's ID too. Surviving members could then connect to it, and go on with the old data.
func checkNewIdentity(restored []members.Member, old *members.Table) error {
	for _, m := range restored {
		if _, present := old.Get(m.ID); present || old.Removed(m.ID) {
			return fmt.Errorf("the backup's cluster already used this --initial-cluster-token (member %q would get "+
				"its old ID %x), so its surviving members could reconnect: choose a new token", m.Name, m.ID)
		}
	}
	return nil
}
