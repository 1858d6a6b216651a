package rules

import (
	"strings"
	"time"

	"sluice/internal/condition"
)

// clockOffsetMax is the difference between two clocks that is tolerated, beyond the error of its measurement.
const clockOffsetMax = 3 * time.Second

// PeerClock is one comparison of this member's clock with a peer's.
type PeerClock struct {
	Name      string
	Ahead     time.Duration // of this member's clock; negative if it is behind
	RoundTrip time.Duration // bounds the error, also if either member was paused meanwhile
}

// Clock reports this member's clock, unless a majority of the compared members agrees with it. One wrong clock among
// three is reported by its own member only, and two members that disagree name each other.
func Clock(peers []PeerClock) []condition.Condition {
	var offsets []string
	for _, p := range peers {
		if p.Ahead.Abs() <= clockOffsetMax+p.RoundTrip {
			continue
		}
		direction := " ahead of "
		if p.Ahead < 0 {
			direction = " behind "
		}
		offsets = append(offsets, p.Ahead.Abs().Round(time.Second).String()+direction+p.Name)
	}
	return condition.If(2*len(offsets) > len(peers),
		condition.Clock.Warn("The clock of {member} is %s.", strings.Join(offsets, " and ")))
}
