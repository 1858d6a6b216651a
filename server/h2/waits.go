package h2

import (
	"context"

	"sluice/mailbox"
	"sluice/tracing"
)

// gateWait is one wait of a request before its handler starts, in times of tracing.Clock.
type gateWait struct {
	gate     string
	meter    *mailbox.Gate
	from, to int64
}

func (s *stream) beginWait(gate string) *gateWait {
	w := &gateWait{gate: gate, meter: s.budget().gates[gate], from: tracing.Clock()}
	w.meter.Add(1)
	s.waits = append(s.waits, w)
	return w
}

func (w *gateWait) end() {
	w.meter.Add(-1)
	w.to = tracing.Clock()
}

// MeterGates calls register for each limit of the budget that can make requests wait.
func (b *RequestBudget) MeterGates(register func(name string, read func() mailbox.GateStats)) {
	for name, gate := range b.gates {
		register(name, gate.Stats)
	}
}

// RecordWaits adds to trip the waits of the call in ctx before its handler started.
func RecordWaits(ctx context.Context, trip *tracing.Trip) {
	if s, ok := ctx.Value(callKey{}).(*stream); ok {
		for _, w := range s.waits {
			trip.Waited(w.gate, w.from, w.to)
		}
	}
}

// reportUnserved is called when a call ends without its handler. Its waits have ended by then.
func (s *stream) reportUnserved(err error) {
	if len(s.waits) > 0 && s.budget().limit.Unserved != nil {
		s.budget().limit.Unserved(s, s.method.path, s.want, statusOf(err).Err())
	}
}
