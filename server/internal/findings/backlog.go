package findings

import (
	"fmt"
	"slices"
	"time"
)

const (
	// behindWindowMin is the shortest window from which a member's lag is judged.
	behindWindowMin = 5 * time.Second
	// watchLagMax is the number of revisions by which a watcher may be behind.
	watchLagMax = 10000
)

// overloadGates reject requests because the member cannot keep up. The other gates have findings of their own, or
// reject what a client or an operator has asked for.
var overloadGates = []string{"waiting-max", "waiting-bytes-max", "commit-apply-gap", "raft-uncommitted-bytes"}

// backlog returns the findings about work that a member with figures rejects or has fallen behind with.
func (c Cluster) backlog(m Member) (found []Finding) {
	warn := func(kind Kind, runbook, format string, args ...any) {
		found = append(found, Finding{Level: Warn, Kind: kind, Runbook: runbook, Text: fmt.Sprintf(format, args...)})
	}
	if i := slices.IndexFunc(c.Members, func(m Member) bool { return m.Leader && m.Figures != nil }); i >= 0 {
		// A member is behind if it lacks entries that the leader had applied before its window began. The factor allows
		// for the rounding of the rate.
		leader := c.Members[i].Figures
		lag := float64(leader.Applied) - float64(m.Figures.Applied)
		if leader.Window >= behindWindowMin && lag > 1+1.1*leader.Writes*leader.Window.Seconds() {
			warn(Behind, runbookBehind, "%s is %.0f entries, and more than %s, behind the leader.",
				m.name(), lag, Duration(leader.Window.Truncate(time.Second)))
		}
	}
	for _, gate := range overloadGates {
		if rate := m.Figures.Rejected[gate]; rate > 0 {
			warn(Rejecting, runbookRejected, "%s rejects %.1f requests a second at the gate %s.", m.name(), rate, gate)
		}
	}
	if lag := m.Figures.WatchLag; lag > watchLagMax {
		warn(SlowWatchers, runbookWatchers, "A watcher of %s is %d revisions behind.", m.name(), lag)
	}
	return found
}
