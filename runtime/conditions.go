package runtime

import (
	"sluice/internal/condition"
	"sluice/tracing"
)

// leasesDueMax is the threshold of SluiceLeasesOverdue.
const leasesDueMax = 1000

// overdueLeases returns a probe for expired leases that wait to be revoked.
func overdueLeases(metrics *tracing.Metrics) func() []condition.Condition {
	return func() []condition.Condition {
		due := tracing.Value(metrics.Own.LeasesDue)
		return condition.If(due > leasesDueMax,
			condition.Leases.Warn("{member} has yet to revoke %.0f leases that have expired.", due))
	}
}
