package unserved

import (
	"context"
	"net/http"
	"strings"

	"google.golang.org/grpc"

	"sluice/internal/calls"
	"sluice/tracing/tracer"
)

type requestKey struct{}

// request is the state of a JSON request. Only its handler's goroutine changes it.
type request struct {
	tracer    *tracer.Tracer
	reason    calls.Reason
	forwarded bool // it has become a gRPC call
}

// Gateway counts the requests to the JSON API that make no call through GatewayConn.
func Gateway(tracer *tracer.Tracer, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, "/v3") || r.Method == http.MethodOptions {
			next.ServeHTTP(w, r)
			return
		}
		state := &request{tracer: tracer, reason: calls.UnknownMethod}
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), requestKey{}, state)))
		if !state.forwarded {
			tracer.CountUnserved(state.reason)
		}
	})
}

// Explain sets the reason for which a JSON request is counted if it makes no call.
func Explain(ctx context.Context, reason calls.Reason) {
	if state, ok := ctx.Value(requestKey{}).(*request); ok {
		state.reason = reason
	}
}

// CountMessage counts a rejected message in a JSON stream whose call has begun.
func CountMessage(ctx context.Context, reason calls.Reason) {
	if state, ok := ctx.Value(requestKey{}).(*request); ok {
		state.tracer.CountUnserved(reason)
	}
}

// GatewayConn returns the connection on which the gateway must make its calls.
func GatewayConn(next grpc.ClientConnInterface) grpc.ClientConnInterface { return gatewayConn{next} }

type gatewayConn struct{ next grpc.ClientConnInterface }

func (c gatewayConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	noteForwarded(ctx)
	return c.next.Invoke(ctx, method, args, reply, opts...)
}

func (c gatewayConn) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	noteForwarded(ctx)
	return c.next.NewStream(ctx, desc, method, opts...)
}

func noteForwarded(ctx context.Context) {
	if state, ok := ctx.Value(requestKey{}).(*request); ok {
		state.forwarded = true
	}
}
