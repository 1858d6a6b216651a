package rules

import (
	"fmt"
	"time"

	"sluice/internal/condition"
	"sluice/internal/text"
)

const (
	// RepeatsMin events within repeatWindow are a finding.
	RepeatsMin   = 3
	repeatWindow = 30 * time.Minute
	// The finding ends once the next event is overdue, but lasts at least repeatQuietMin, so that a scrape sees it.
	repeatQuietMin = time.Minute
)

// Crashes reports a crash loop. starts are the times at which the member has started after a crash, the oldest first.
func Crashes(starts []time.Time, now time.Time) []condition.Condition {
	times := repeats(starts, now)
	return condition.If(times != "", condition.Restarts.Warn("{member} has restarted after a crash %s.", times))
}

// Elections reports repeated losses of the leader, given the oldest first.
func Elections(losses []time.Time, now time.Time) []condition.Condition {
	times := repeats(losses, now)
	return condition.If(times != "", condition.Elections.Warn("{member} has seen an unplanned election %s.", times))
}

// repeats says how often an event has occurred, or returns "" if that is no finding.
func repeats(events []time.Time, now time.Time) string {
	if len(events) < RepeatsMin {
		return ""
	}
	first, last := events[len(events)-RepeatsMin], events[len(events)-1]
	span, age := last.Sub(first), now.Sub(last)
	clockSetBack := span < 0 || age < 0
	if clockSetBack || span > repeatWindow || age >= max(span, repeatQuietMin) {
		return ""
	}
	return fmt.Sprintf("%d times within %s, most recently %s ago",
		RepeatsMin, text.Duration(span), text.Duration(max(age, time.Second)))
}
