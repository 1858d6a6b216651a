package findings

import (
	"slices"
	"time"

	"sluice/internal/condition"
	"sluice/internal/gates"
	"sluice/internal/text"
)

const (
	// behindWindowMin is the shortest window from which a member's lag is judged.
	behindWindowMin = 5 * time.Second
	// watchLagMax is the number of revisions by which a watcher may be behind.
	watchLagMax = 10000
)

// behind reports a member that lacks entries which the leader had applied before its window began.
func (c Cluster) behind(m Member) []condition.Condition {
	i := slices.IndexFunc(c.Members, func(m Member) bool { return m.Leader && m.Figures != nil })
	if i < 0 || m.Figures == nil {
		return nil
	}
	leader := c.Members[i].Figures
	lag := float64(leader.Applied) - float64(m.Figures.Applied)
	recent := 1 + 1.1*leader.Writes*leader.Window.Seconds() // the factor allows for the rounding of the rate
	return condition.If(leader.Window >= behindWindowMin && lag > recent,
		condition.Behind.Warn("{member} is %.0f entries, and more than %s, behind the leader.",
			lag, text.Duration(leader.Window.Truncate(time.Second))))
}

// backlog returns the conditions about work that a member rejects or has fallen behind with.
func (f *Figures) backlog() (found []condition.Condition) {
	for _, r := range gates.Refusals {
		if rate := f.Rejected[r.Gate]; rate > 0 && !r.Intended && !r.Reported {
			gate := r.Gate
			if r.Setting != "" && r.Setting != gate {
				gate += ", because of its " + r.Setting
			}
			found = append(found,
				condition.Rejecting.Warn("{member} rejects %.1f requests a second at the gate %s.", rate, gate))
		}
	}
	if f.WatchLag > watchLagMax {
		found = append(found, condition.Watchers.Warn("A watcher of {member} is %d revisions behind.", f.WatchLag))
	}
	return found
}
