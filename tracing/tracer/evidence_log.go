//go:build evidence

package tracer

import (
	"time"

	"go.uber.org/zap"

	"sluice/tracing/internal/dump"
)

// logEvidence lets a trial record the input of a verdict, which the tests replay.
func (l *lookup) logEvidence(e *evidence) {
	l.cfg.Logger.Info("evidence", zap.String("method", e.trip.Method),
		zap.Duration("took", time.Duration(e.trip.Ended-e.trip.Arrived)), zap.Reflect("evidence", dump.Of(e)))
}
