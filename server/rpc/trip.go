package rpc

import (
	"context"

	"google.golang.org/grpc/status"

	"sluice/server/h2"
	"sluice/server/internal/clientconn"
	"sluice/stages/wire"
	"sluice/tracing"
)

// traceparent is the W3C header in which a client names the trace that its call belongs to.
const traceparent = "traceparent"

// tracestate is the W3C header with vendor-specific data about that trace.
const tracestate = "tracestate"

// depart begins the trip of a call of m.
func (s *Server) depart(ctx context.Context, m *method, t *tracing.Trip) {
	t.Method, t.Arrived = m.name, tracing.Clock()
	parent, _ := h2.Incoming(ctx, traceparent)
	t.Context = s.cfg.Tracer.Start(parent)
	if t.Context.From != [8]byte{} {
		t.State, _ = h2.Incoming(ctx, tracestate)
	}
}

// arrive ends the trip of a call that ends with err, and lets the tracer decide whether it is told of. bytes are those
// of the request and the answer.
func (s *Server) arrive(ctx context.Context, t *tracing.Trip, err error, bytes int) {
	t.Ended, t.Code, t.Bytes = tracing.Clock(), uint32(status.Code(err)), int64(bytes)
	if c := clientconn.FromContext(ctx); c != nil {
		t.Client = c.Remote()
	}
	s.cfg.Tracer.Finish(t)
}

// sampled lets the trace context of a sampled request ride along in its entry.
func sampled(r *wire.Request, t *tracing.Trip) {
	if t.Context.Sampled {
		r.Trace = t.Context.Append(make([]byte, 0, tracing.ContextBytes))
	}
}

// tripContext is the context of a generated call: it carries the call's trip.
type tripContext struct {
	context.Context
	req  any
	trip tracing.Trip
}

type tripKey struct{}

// Value implements context.Context.
func (c *tripContext) Value(key any) any {
	if key == (tripKey{}) {
		return &c.trip
	}
	return c.Context.Value(key)
}

// AfterFunc is that of the transport's context, if it has one: the context package asks for it, and would else start a
// goroutine for each context that is derived.
func (c *tripContext) AfterFunc(f func()) (stop func() bool) {
	if inner, ok := c.Context.(interface {
		AfterFunc(func()) func() bool
	}); ok {
		return inner.AfterFunc(f)
	}
	return context.AfterFunc(c.Context, f)
}

// tripOf returns the trip of the generated call that ctx belongs to, nil if it has none.
func tripOf(ctx context.Context) *tracing.Trip {
	t, _ := ctx.Value(tripKey{}).(*tracing.Trip)
	return t
}
