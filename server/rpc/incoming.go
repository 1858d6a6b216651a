package rpc

import (
	"context"
	"net"
	"time"

	"go.uber.org/zap"

	"sluice/server/h2"
	"sluice/server/rpc/calltrace"
	"sluice/stages/propose"
	"sluice/tracing"
)

const (
	// incomingStall is how long a client may pause within a large request while other requests are refused.
	incomingStall = 5 * time.Second
	// incomingRetry is the suggested delay after such a refusal. It is fixed, because the clients' speed is unknown.
	incomingRetry = 100 * time.Millisecond
)

// requestBudget returns the budget that enforces IncomingBytesMax, or nil for none.
func (s *Server) requestBudget() *h2.RequestBudget {
	if s.cfg.IncomingBytesMax == nil {
		return nil
	}
	budget := h2.NewRequestBudget(h2.RequestLimit{
		BytesMax: s.cfg.IncomingBytesMax, Writes: s.cfg.Writes,
		Refuse: func(used, limit int64) error {
			return s.status(&propose.Refused{
				Gate: propose.GateWaitingBytes, Limit: limit, Value: used, Retry: incomingRetry,
				Reason: propose.ErrTooManyRequests,
			})
		},
		Stall: incomingStall,
		Stalled: func(client net.Addr) {
			s.logger.Warn("closing a connection whose stalled request holds memory that other requests need",
				zap.Stringer("remote", client))
		},
		Unserved: func(ctx context.Context, method string, bytes int, err error) {
			var trip tracing.Trip
			held := calltrace.Begin(ctx, s.cfg.Tracer, method, &trip)
			if took := s.called(method).meters.Took; took != nil {
				took.Add(held)
			}
			calltrace.End(ctx, s.cfg.Tracer, &trip, err, bytes)
		},
	})
	budget.MeterGates(s.cfg.Metrics.AddGate)
	return budget
}
