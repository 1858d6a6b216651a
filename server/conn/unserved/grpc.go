// Package unserved counts the attempts that end before they reach a handler: in a TLS handshake, in a gRPC transport or
// in the JSON gateway. Package calltrace counts all other calls.
package unserved

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"sluice/internal/calls"
	"sluice/tracing/tracer"
)

// Invalid counts a call that a transport has ended with err, unless the client has stopped waiting.
func Invalid(tracer *tracer.Tracer, err error) {
	s := status.Convert(err)
	if s.Code() != codes.Canceled && s.Code() != codes.DeadlineExceeded && s.Code() != codes.Unavailable {
		tracer.CountUnserved(cmp.Or(calls.ReasonOf(s.Message()), calls.Malformed))
	}
}

// GRPC counts the calls that one grpc-go server rejects. The server must use both Tap and Registrar.
type GRPC struct {
	tracer  *tracer.Tracer
	methods map[string]bool // complete before the server starts
}

// NewGRPC returns a counter. tracer may be nil.
func NewGRPC(tracer *tracer.Tracer) *GRPC { return &GRPC{tracer, map[string]bool{}} }

// Tap counts the calls of unknown methods.
func (g *GRPC) Tap(ctx context.Context, info *tap.Info) (context.Context, error) {
	if !g.methods[info.FullMethodName] {
		g.tracer.CountUnserved(calls.UnknownMethod)
	}
	return ctx, nil
}

// Registrar counts the unary requests that are too large or malformed, which no interceptor sees.
func (g *GRPC) Registrar(next grpc.ServiceRegistrar) grpc.ServiceRegistrar { return registrar{g, next} }

type registrar struct {
	*GRPC
	next grpc.ServiceRegistrar
}

func (r registrar) RegisterService(desc *grpc.ServiceDesc, service any) {
	for _, s := range desc.Streams {
		r.methods["/"+desc.ServiceName+"/"+s.StreamName] = true
	}
	counted := *desc
	counted.Methods = slices.Clone(desc.Methods)
	for i, m := range desc.Methods {
		r.methods["/"+desc.ServiceName+"/"+m.MethodName] = true
		counted.Methods[i].Handler = r.unary(m.Handler)
	}
	r.next.RegisterService(&counted, service)
}

func (g *GRPC) unary(handle grpc.MethodHandler) grpc.MethodHandler {
	return func(service any, ctx context.Context, decode func(any) error, next grpc.UnaryServerInterceptor) (any, error) {
		return handle(service, ctx, func(request any) error {
			err := decode(request)
			if err != nil {
				Invalid(g.tracer, err)
			}
			return err
		}, next)
	}
}
