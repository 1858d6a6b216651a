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

// byClock returns a revision of at least least, which grows with the time of the restore. A second restore from one
// source thus starts above whatever the first has reached.
//
// The clock counts 100,000 a second from 2026, and stops in 2057 to stay below plainMax. A source that is near the clock,
// because it was itself restored recently, moves a third of the way to a point that leads the clock by four months. The
// revision then grows by 33,000 a second.
func byClock(least int64, now time.Time) int64 {
	c := clockFor(least, now)
	return max(least, c.reading, least+(c.reading+c.lead-least)/c.divisor)
}

// estimateUsed stands in for the saved revisions when they cannot be listed. A restore above it exceeds seven earlier
// ones in quick succession. It leaves a part of the lead, because later restores grow with the time only within that.
func estimateUsed(known int64, now time.Time) int64 {
	c := clockFor(known, now)
	return max(known, c.reading+c.lead-c.lead/16)
}

// revisionClock is a time in revisions. A restore covers 1/divisor of the way to the point that leads it.
type revisionClock struct{ reading, lead, divisor int64 }

func clockFor(revision int64, now time.Time) revisionClock {
	if revision > plainMax { // as after a restore by 0.8.0, which counted microseconds
		const readingMax = 1 << 52 // JavaScript's numbers are exact below 1 << 53
		return revisionClock{reading: min(now.UnixMicro(), readingMax), lead: 1e11, divisor: 8}
	}
	const readingMax = 98e12
	epoch := time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC)
	return revisionClock{reading: min(int64(now.Sub(epoch)/(10*time.Microsecond)), readingMax), lead: 1e12, divisor: 3}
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
