package format

import (
	"fmt"
	"strings"
	"time"
)

// IdleDir is the directory of a history that holds its idle records. They are empty objects.
const IdleDir = "idle"

// Idle records that nothing has changed after an entry.
type Idle struct {
	Index    uint64 // of the last change
	Revision int64
	Time     time.Time
	Member   uint64
	// Voters is 0 if a quorum has confirmed the record after Time. Otherwise it is the number of voters, of which
	// Member has stopped at Time.
	Voters int
}

// Name returns the name of r in IdleDir.
func (r Idle) Name() string {
	return fmt.Sprintf("%s-%d-%s-%x-%d", IndexBound(r.Index), r.Revision, TimeBound(r.Time), r.Member, r.Voters)
}

// ParseIdle returns the records among the names of IdleDir.
func ParseIdle(names []string) (records []Idle) {
	for _, name := range names {
		f := fields{rest: strings.Split(name, "-")}
		r := Idle{f.number(10), int64(f.number(10)), f.time(), f.number(16), int(f.number(10))}
		if f.complete() && r.Name() == name {
			records = append(records, r)
		}
	}
	return records
}

// IsStop reports whether r records the stop of a member.
func (r Idle) IsStop() bool { return r.Voters > 0 }

// follows reports whether r describes the state at end.
func (r Idle) follows(end Point) bool { return r.Index <= end.Index && r.Revision == end.Revision }

// IdleUntil returns the latest time at which end is known to have been the cluster's state, or the zero time.
func IdleUntil(records []Idle, end Point) (until time.Time) {
	for _, r := range records {
		if !r.IsStop() && r.follows(end) && r.Time.After(until) {
			until = r.Time
		}
	}
	return until
}

// stopTolerance is by how much an idle record may seem to follow a stop, because the members' clocks differ.
const stopTolerance = 2 * time.Second

// Stopped reports whether a majority of the voters has stopped in the state at end, and when the last one did.
func Stopped(records []Idle, end Point) (at time.Time, ok bool) {
	stopped, voters, running := map[uint64]bool{}, 0, IdleUntil(records, end).Add(-stopTolerance)
	for _, r := range records {
		if r.Index > end.Index && r.Revision > end.Revision { // the cluster has run since
			return time.Time{}, false
		}
		if r.IsStop() && r.follows(end) && !r.Time.Before(running) {
			stopped[r.Member], voters = true, max(voters, r.Voters)
			if r.Time.After(at) {
				at = r.Time
			}
		}
	}
	return at, len(stopped) > voters/2
}
