package rules

import (
	"fmt"
	"math"
	"strings"

	"sluice/internal/calls"
	"sluice/internal/cause"
	"sluice/internal/text"
)

// experience merges the members' records, and describes the result.
func experience(members []Member) (r calls.Record, description string) {
	var missing []string
	for _, m := range members {
		if m.Calls == nil {
			missing = append(missing, m.Name)
		} else {
			r.Merge(*m.Calls)
		}
	}
	description = strings.TrimSpace(r.String() + " " + describeRestarts(members))
	if missing == nil {
		return r, description
	}
	return r, fmt.Sprintf("%s Calls to %s are not counted.", description, text.List(missing))
}

// remainder explains the trouble in the record that no other rule has. It ranks the slow calls of the whole minute,
// however few they are, including those before the last change of a setting or the leader.
func (c *cluster) remainder() *diagnosis {
	if !c.record.Troubled() {
		return nil
	}
	refused, slow := c.record.Total(calls.Refused), c.record.Total(calls.Slow)
	if d := c.refusalsFrom(1); d != nil && refused.Count >= max(slow.Count, 1) {
		return d
	}
	var losses []loss
	for _, m := range c.members {
		if m.Calls != nil {
			losses = append(losses, slowLosses(m, *m.Calls)...)
		}
	}
	d := &diagnosis{kind: cause.Unknown, unsure: true}
	failed := c.record.Total(calls.Failed)
	election, changed := c.lastChange()
	switch suspects := c.sumByCause(losses); {
	case len(suspects) > 0 && suspects[0].kind == cause.Leader: // few calls may have shown it, but all had to wait
		d = c.describeFirst(suspects)
	case len(suspects) > 0:
		d = c.describeFirst(suspects)
		d.rare = suspects[0].slow.Seconds < slowSecondsMin
		// The present load shows no need for a cure.
		d.cure, d.change.SetRule, d.change.MoveTo = "Act only if that recurs.", "", ""
	case changed && math.Abs(failed.Age-election.Age) < 1 && failed.Count > 0:
		d = c.describeChange(election)
	case failed.Count > 0 && c.restart(failed.Age) != nil:
		d = c.restart(failed.Age)
	case slow.Count > 0:
		d.fact = stating("the slow calls have no verdict yet")
		d.cure = "Ask again in a moment. With --trace-slow=0, they get none."
	case refused.Count > 0:
		d.fact, d.cure = stating("calls were refused"), "The clients' errors name the limit."
		d.unsure, d.age = false, max(refused.Age, 1)
	default:
		d.fact, d.cure = stating("calls failed for an unknown reason"), "See the clients' errors and the members' logs."
	}
	return d
}
