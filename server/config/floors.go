package config

import (
	"fmt"
	"time"
)

// The floor of --replace-dead-after, which removes a voter for good. Silence is measured in polls that are one election
// timeout apart, and a restart can include an election or two. The absolute floor covers the start of a process, which
// no setting speeds up.
const (
	replaceDeadElectionsMin = 10
	replaceDeadAfterMin     = time.Second
)

func checkReplaceDeadAfter(c *Config) error {
	after := c.Duration("replace-dead-after")
	floor := max(replaceDeadElectionsMin*c.Election, replaceDeadAfterMin)
	if after <= 0 || after >= floor {
		return nil
	}
	return fmt.Errorf("--replace-dead-after must be 0 or at least %v (set to %v): removal is permanent, so it must be "+
		"%d election timeouts or more, and at least %v; use a value with a unit that exceeds the slowest restart, "+
		"such as 10m", floor, after, replaceDeadElectionsMin, replaceDeadAfterMin)
}
