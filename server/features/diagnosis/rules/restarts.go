package rules

import (
	"fmt"
	"math"

	"sluice/internal/cause"
	"sluice/internal/text"
)

// rejoinSeconds is how long after a member's start calls can still wait for it, or for the election that it allows.
const rejoinSeconds = 4

func started(m Member) string {
	return fmt.Sprintf("%s started %.0f s ago", m.Name, max(m.Restarted, 1))
}

// describeRestarts returns a sentence about the members that have just restarted, or "" if none has.
func describeRestarts(members []Member) string {
	var starts []string
	for _, m := range members {
		if m.Restarted > 0 {
			starts = append(starts, started(m))
		}
	}
	if starts == nil {
		return ""
	}
	return text.List(starts) + "; calls to a member before its start are not counted."
}

// restart explains delays or failures that ended age seconds ago, if members started at about that time. Otherwise it
// returns nil. To its peers, a member that is down looks like a slow link or a pause.
func (c *cluster) restart(age float64) *diagnosis {
	d := &diagnosis{
		kind: cause.Pause, restart: true, cure: "Unless that was planned, see docs/runbooks.md#a-member-keeps-restarting.",
	}
	var starts []string
	for _, m := range c.members {
		if m.Restarted > 0 && math.Abs(m.Restarted-age) <= rejoinSeconds {
			d.members, starts = append(d.members, m.Name), append(starts, started(m))
		}
	}
	if starts == nil {
		return nil
	}
	d.fact = stating("requests waited during a restart: %s", text.List(starts))
	return d
}

// withRestart adds to a wait for a leader the restart that has ended it.
func (c *cluster) withRestart(d *diagnosis, age float64) *diagnosis {
	if r := c.restart(age); r != nil {
		d.restart, d.cure = true, r.write().Summary
	}
	return d
}
