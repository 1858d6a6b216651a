package drain

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

const (
	// largeBytes is the size from which a response may have to wait for the client's flow control window.
	largeBytes = 32 << 10
	// deliveryTime is how long a large response is assumed to be in transit after its handler has returned.
	deliveryTime = 10 * time.Second
)

// errClosing has the code that clients report for a closed connection, and grpc-go's text for it.
var errClosing = status.Error(codes.Unavailable, "transport is closing")

// GRPC tracks the calls of a grpc-go server. It is safe for concurrent use.
type GRPC struct {
	calls   group
	largeAt atomic.Pointer[time.Time] // when the handler of a large response last returned
	ended   context.Context           // done when the open-ended calls must end
	end     context.CancelFunc
}

// NewGRPC returns a tracker. The server must use both its Stream and its Registrar.
func NewGRPC() *GRPC {
	g := new(GRPC)
	g.ended, g.end = context.WithCancel(context.Background())
	return g
}

// Wait returns when the in-flight calls that are not open-ended have returned, or ctx has ended.
func (g *GRPC) Wait(ctx context.Context) { g.calls.wait(ctx) }

// Disconnect calls stop, which closes the server's connections. That could truncate a large response, and grpc-go
// does not tell when one has been written. After a recent one, Disconnect therefore only ends the open-ended calls,
// which lets the graceful stop finish.
func (g *GRPC) Disconnect(stop func()) {
	last := g.largeAt.Load()
	if last != nil && time.Since(*last) < deliveryTime {
		g.end()
		return
	}
	stop()
}

func (g *GRPC) finish(call Step, sentBytes int) {
	if sentBytes >= largeBytes {
		g.largeAt.Store(new(time.Now()))
	}
	call.End()
}

// serveOpenEnded runs a handler with a context that Disconnect can end.
func (g *GRPC) serveOpenEnded(ctx context.Context, handle func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(g.ended, cancel)()
	err := handle(ctx)
	if err != nil && g.ended.Err() != nil {
		return errClosing
	}
	return err
}

// Stream is the server's outermost stream interceptor.
func (g *GRPC) Stream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	if OpenEnded(info.FullMethod) {
		return g.serveOpenEnded(ss.Context(), func(ctx context.Context) error {
			return handle(srv, &openStream{ServerStream: ss, ctx: ctx})
		})
	}
	call, measured := g.calls.begin(), &measuredStream{ServerStream: ss}
	defer func() { g.finish(call, measured.sentBytes) }()
	return handle(srv, measured)
}

type openStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s *openStream) Context() context.Context { return s.ctx }

type measuredStream struct {
	grpc.ServerStream
	sentBytes int
}

func (s *measuredStream) SendMsg(m any) error {
	s.sentBytes += messageBytes(m)
	return s.ServerStream.SendMsg(m)
}

func messageBytes(m any) int {
	switch m := m.(type) {
	case interface{ Len() int }:
		return m.Len()
	case proto.Message:
		return proto.Size(m)
	}
	return 0
}

// Registrar tracks the unary methods that are registered through it. An interceptor would miss those whose handlers
// do not call it.
func (g *GRPC) Registrar(server grpc.ServiceRegistrar) grpc.ServiceRegistrar {
	return registrar{g, server}
}

type registrar struct {
	tracker *GRPC
	server  grpc.ServiceRegistrar
}

func (r registrar) RegisterService(desc *grpc.ServiceDesc, impl any) {
	tracked := *desc
	tracked.Methods = slices.Clone(desc.Methods)
	for i, m := range desc.Methods {
		track := r.tracker.unary
		if OpenEnded("/" + desc.ServiceName + "/" + m.MethodName) {
			track = r.tracker.openEndedUnary
		}
		tracked.Methods[i].Handler = track(m.Handler)
	}
	r.server.RegisterService(&tracked, impl)
}

func (g *GRPC) unary(handle grpc.MethodHandler) grpc.MethodHandler {
	return func(srv any, ctx context.Context, decode func(any) error, next grpc.UnaryServerInterceptor) (any, error) {
		call := g.calls.begin()
		response, err := handle(srv, ctx, decode, next)
		g.finish(call, messageBytes(response))
		return response, err
	}
}

func (g *GRPC) openEndedUnary(handle grpc.MethodHandler) grpc.MethodHandler {
	return func(srv any, ctx context.Context, decode func(any) error, next grpc.UnaryServerInterceptor) (any, error) {
		var response any
		err := g.serveOpenEnded(ctx, func(ctx context.Context) (err error) {
			response, err = handle(srv, ctx, decode, next)
			return err
		})
		return response, err
	}
}
