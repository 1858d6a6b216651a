package member

import (
	"sync"
	"time"

	"sluice/internal/condition"
	"sluice/internal/text"
	"sluice/tracing/metrics"
)

// The thresholds of SluiceLeasesOverdue and SluiceViewHeld.
const (
	leasesDueMax = 1000
	viewAgeMax   = 5 * time.Minute
)

// overdueLeases returns a probe for expired leases that wait to be revoked.
func overdueLeases(m *metrics.Metrics) func() []condition.Condition {
	return func() []condition.Condition {
		due := metrics.Value(m.Own.LeasesDue)
		return condition.If(due > leasesDueMax,
			condition.Leases.Warn("{member} has yet to revoke %.0f leases that have expired.", due))
	}
}

// heldView returns a probe for a view that is not released. The current view of an idle member is old too, so a reader
// counts only if it is still there some seconds later.
func heldView(oldest func() time.Duration) func() []condition.Condition {
	const confirmAfter = 10 * time.Second
	var mu sync.Mutex // guards since
	var since time.Time
	return func() []condition.Condition {
		mu.Lock()
		defer mu.Unlock()
		age := oldest()
		if age <= viewAgeMax {
			since = time.Time{}
			return nil
		}
		if since.IsZero() {
			since = time.Now()
		}
		return condition.If(time.Since(since) >= confirmAfter,
			condition.View.Warn("A reader of {member} holds a view that is %s old.", text.Duration(age)))
	}
}
