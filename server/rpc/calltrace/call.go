// Package calltrace decides what is traced as one request, and hands it to the tracer.
//
//   - A unary call is one request.
//   - A long call is a stream, or a unary call that waits for other clients. Its duration says nothing about the
//     member, so it is never slow. Its reads and writes are steps, each of which can be slow.
//   - A stream on which the client sends requests, such as renewals, is traced request by request. It has a span of its
//     own only if it served none.
//
// Steps and requests go to the tracer as they end, so a call holds a fixed amount of memory however long it lasts.
package calltrace

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"sluice/internal/calls"
	"sluice/server/access/auditing"
	"sluice/server/conn/clientconn"
	"sluice/server/h2"
	"sluice/tracing"
	"sluice/tracing/tracer"
)

// The W3C headers in which a client names the trace of its call.
const (
	Traceparent = "traceparent"
	Tracestate  = "tracestate"
)

// joinedMax is how many steps or requests of one call join its trace. A stream can last for weeks.
const joinedMax = 256

// Begin starts the trip of a unary call that needs no Call, because its handler passes the trip on by itself. It
// returns how long ago the transport first held the request back, or 0.
func Begin(ctx context.Context, tracer *tracer.Tracer, method string, trip *tracing.Trip) (held time.Duration) {
	now := tracing.Clock()
	trip.Method, trip.Arrived = method, now
	h2.RecordWaits(ctx, trip)
	parent, _ := h2.Incoming(ctx, Traceparent)
	trip.Context = tracer.Start(parent)
	if trip.Context.From != [8]byte{} {
		trip.State, _ = h2.Incoming(ctx, Tracestate)
	}
	held = time.Duration(now - trip.Arrived)
	trip.Received(clientconn.FromContext(ctx).Received())
	return held
}

// End hands a trip to the tracer. err is nil or a gRPC status, and bytes is the size of request and response.
func End(ctx context.Context, tracer *tracer.Tracer, trip *tracing.Trip, err error, bytes int) {
	trip.Ended, trip.Code, trip.Bytes = tracing.Clock(), uint32(status.Code(err)), int64(bytes)
	if err != nil {
		trip.Error = status.Convert(err).Message()
		if deadline, has := ctx.Deadline(); has {
			trip.Deadline = trip.Ended + int64(time.Until(deadline))
		}
	}
	origin := clientconn.OriginOf(ctx)
	trip.Client, trip.Certificate = origin.Address, origin.Certificate
	tracer.Finish(trip)
	if trip.Context.Trace != [16]byte{} {
		auditing.From(ctx).SetTrace(trip.Context.Trace)
	}
}

// Refused returns a function that traces a call which the transport refuses, such as an oversized one. It leaves out a
// call that has waited at a gate, because the transport reports that as unserved too. A diverted call is only counted,
// because most clients send it to another member.
func Refused(tracer *tracer.Tracer) func(ctx context.Context, method string, err error) {
	return func(ctx context.Context, method string, err error) {
		if status.Code(err) == codes.Unavailable {
			tracer.CountUnserved(calls.Diverted)
			return
		}
		trip := tracing.Trip{Arrived: math.MaxInt64}
		h2.RecordWaits(ctx, &trip)
		if trip.Arrived == math.MaxInt64 {
			Begin(ctx, tracer, method, &trip)
			End(ctx, tracer, &trip, err, 0)
		}
	}
}

// Call is the context of a traced call or step. Its steps must run on one goroutine.
type Call struct {
	context.Context
	tracer  *tracer.Tracer
	trip    tracing.Trip
	request proto.Message // of a unary call
	Held    time.Duration // of a unary call: the result of Begin

	// Of a long call.
	parent   tracing.Context // the client's span, if it named one
	decided  bool            // trip.Context is set
	steps    int
	requests atomic.Int64 // the goroutine that receives them may outlive the handler
}

// Unary starts a unary call. It returns ctx and a nil Call if tracer is nil.
func Unary(ctx context.Context, tracer *tracer.Tracer, method string, request proto.Message) (context.Context, *Call) {
	if tracer == nil {
		return ctx, nil
	}
	c := &Call{Context: ctx, tracer: tracer, request: request}
	c.trip.Asker = c
	c.Held = Begin(ctx, tracer, method, &c.trip)
	return c, c
}

// Long starts a long call. It returns ctx and a nil Call if tracer is nil.
func Long(ctx context.Context, tracer *tracer.Tracer, method string) (context.Context, *Call) {
	if tracer == nil {
		return ctx, nil
	}
	c := &Call{Context: ctx, tracer: tracer, trip: tracing.Trip{Method: method, Arrived: tracing.Clock(), Waits: true}}
	if header, ok := h2.Incoming(ctx, Traceparent); ok {
		c.parent, ok = tracing.ParseTraceparent(header)
		if ok {
			c.trip.State, _ = h2.Incoming(ctx, Tracestate)
		}
	}
	return c, c
}

// End ends a call or step, like the function End. c may be nil.
func (c *Call) End(err error, bytes int) {
	if c == nil {
		return
	}
	if c.requests.Load() > 0 {
		if s := status.Convert(err); s.Code() == codes.Unavailable { // as when the member loses its leader
			now := tracing.Clock()
			c.tracer.Count(&tracing.Trip{
				Method: c.trip.Method, Arrived: now, Ended: now, Waits: true, Code: uint32(s.Code()), Error: s.Message(),
			})
		} else if reason := calls.ReasonOf(s.Message()); reason == calls.Malformed || reason == calls.TooLarge {
			c.tracer.CountUnserved(reason) // the next request could not be received
		}
		return
	}
	if c.trip.Waits && !c.trip.Step {
		c.decide()
	}
	End(c.Context, c.tracer, &c.trip, err, bytes)
}

// decide makes the sampling decision of a long call. It is deferred, because a stream of requests does not need it.
func (c *Call) decide() {
	if !c.decided {
		c.decided, c.trip.Context = true, c.tracer.Follow(c.parent)
	}
}

// Request starts the trip of one request on a stream. The caller ends it with the function End.
func (c *Call) Request(trip *tracing.Trip, asker tracing.Asker, arrived int64) {
	parent, state := c.parent, c.trip.State
	n := c.requests.Add(1)
	if n > joinedMax && parent.Sampled {
		parent, state = tracing.Context{}, ""
	}
	*trip = tracing.Trip{
		Method: c.trip.Method, Context: c.tracer.Follow(parent), State: state, Arrived: arrived, Asker: asker,
	}
	if n == 1 { // a later request can wait because its client does not read the responses
		trip.Received(clientconn.FromContext(c.Context).Received())
	}
}

// Step starts a read or write of the long call in ctx. If that call is not sampled, a slow or failed step is traced as
// a call of its own. In any other call, Step returns ctx and nil, and the work is recorded in that call's trip.
func Step(ctx context.Context, asker tracing.Asker) (context.Context, *Call) {
	c, _ := ctx.Value(callKey{}).(*Call)
	if c == nil || !c.trip.Waits {
		return ctx, nil
	}
	c.decide()
	step := &Call{Context: ctx, tracer: c.tracer}
	step.trip = tracing.Trip{Method: c.trip.Method, Arrived: tracing.Clock(), Asker: asker, Nested: true}
	if c.steps == 0 {
		step.trip.Received(clientconn.FromContext(ctx).Received())
		c.trip.Arrived = min(c.trip.Arrived, step.trip.Arrived)
	}
	c.steps++
	if c.steps <= joinedMax {
		step.trip.Context, step.trip.State = c.tracer.Step(c.trip.Context), c.trip.State
		step.trip.Step = c.trip.Context.Sampled
	}
	return step, step
}

// Wait starts a span in which the long call in ctx depends on a client. It returns nil unless the call is sampled.
func Wait(ctx context.Context, name string, attrs ...tracing.Attr) *Call {
	_, step := Step(ctx, Describe(func() tracing.Operation { return tracing.Operation{Name: name, Attrs: attrs} }))
	if step == nil || !step.trip.Step {
		return nil
	}
	step.trip.Waits = true
	return step
}

type callKey struct{}

// Value implements context.Context.
func (c *Call) Value(key any) any {
	if key == (callKey{}) {
		return c
	}
	return c.Context.Value(key)
}

// AfterFunc uses the transport's implementation if there is one. Without it, package context would start a goroutine
// for each derived context.
func (c *Call) AfterFunc(f func()) (stop func() bool) {
	if inner, ok := c.Context.(interface{ AfterFunc(func()) func() bool }); ok {
		return inner.AfterFunc(f)
	}
	return context.AfterFunc(c.Context, f)
}

// TripOf returns the trip of the unary call or step in ctx, or nil.
func TripOf(ctx context.Context) *tracing.Trip {
	if c, _ := ctx.Value(callKey{}).(*Call); c != nil && !c.trip.Waits {
		return &c.trip
	}
	return nil
}

// WithPhases returns a context whose lease requests are recorded in the trip of ctx.
func WithPhases(ctx context.Context) context.Context {
	trip := TripOf(ctx)
	if trip == nil {
		return ctx
	}
	trip.Phases = new(tracing.Phases)
	return tracing.WithPhases(ctx, trip.Phases)
}
