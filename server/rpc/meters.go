package rpc

import (
	"errors"

	"sluice/stages/apply/auth"
	"sluice/stages/apply/mvcc"
	"sluice/tracing"
	"sluice/tracing/metrics"
)

// meters are the histograms of reads, and the counter of slow ones. The runtime times the writes.
type meters struct {
	ranges, readTxns *metrics.Outcomes // etcd_server_request_duration_seconds
	storeRanges      *metrics.Outcomes // etcd_server_range_duration_seconds
	slow             tracing.Counter   // etcd_server_slow_apply_total
}

func newMeters(m *metrics.Metrics) *meters {
	return &meters{
		ranges:      metrics.NewOutcomes(m.RequestDuration, "Range"),
		readTxns:    metrics.NewOutcomes(m.RequestDuration, "ReadonlyTxn"),
		storeRanges: metrics.NewOutcomes(m.RangeDuration), slow: m.SlowApply,
	}
}

// reachedStore reports whether a read with this outcome was executed.
func reachedStore(err error) bool {
	return err == nil || errors.Is(err, mvcc.ErrCompacted) || errors.Is(err, mvcc.ErrFutureRev)
}

// denied reports whether a read has failed for its caller's identity.
func denied(err error) bool {
	return errors.Is(err, auth.ErrPermissionDenied) || errors.Is(err, auth.ErrUserEmpty) ||
		errors.Is(err, auth.ErrInvalidToken) || errors.Is(err, auth.ErrOldRevision)
}
