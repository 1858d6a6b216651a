// Package auditing is how a member tells an audit log of its calls. server/features/audit has the log itself.
package auditing

import (
	"context"
	"net/http"

	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"
)

// Log is told of every call that reaches a member.
type Log interface {
	// Calls returns the hooks for a gRPC server. identify reports to package caller who makes a call that has ended
	// before anything asked. It must not block.
	Calls(identify func(context.Context)) Calls
	// HTTP audits the requests to an administrative handler.
	HTTP(next http.Handler) http.Handler
	// Gateway audits the JSON gateway, which must make its calls through GatewayConn.
	Gateway(next http.Handler) http.Handler
	GatewayConn(conn grpc.ClientConnInterface) grpc.ClientConnInterface
	// Automatic records a membership change that this member has proposed without a client's request.
	Automatic(action string, member uint64)
}

// Calls audits the calls of one gRPC server.
type Calls interface {
	// Registrar returns a registrar that audits every unary method.
	Registrar(next grpc.ServiceRegistrar) grpc.ServiceRegistrar
	// Begin starts a stream. Its interceptor must pass each request to Call.Received, and call End.
	Begin(ctx context.Context, method string) (context.Context, Call)
	End(c Call, response any, err error)
	// Request audits one request of the stream in ctx, which itself continues.
	Request(ctx context.Context, request Carrier, err error)
	// Refused audits a call that the transport has ended before its handler.
	Refused(ctx context.Context, method string, err error)
	// Stats returns the handler through which a grpc-go server reports to Refused, or nil.
	Stats() stats.Handler
}

// Call collects what only the handler of a call knows.
type Call interface {
	Received(message any)
	// Note adds a field. The caller must know that value is no secret.
	Note(name, value string)
	// SetRevision records the revision of a streamed response, or of a write that has no response.
	SetRevision(revision int64)
	SetTrace(id [16]byte)
}

// Carrier is a message that holds the request of a hot call.
type Carrier interface {
	// AuditedRequest returns a pointer to a request of package wire, a watch.CreateRequest or a Renewal, or nil.
	AuditedRequest() any
}

// Renewal is the lease of a keep-alive.
type Renewal int64

// CallKey is the context key of a Call. SocketKey is that of a string which describes the process at the other end of
// the admin socket.
type (
	CallKey   struct{}
	SocketKey struct{}
)

// From returns the call that ctx belongs to, or Off.
func From(ctx context.Context) Call {
	if c, audited := ctx.Value(CallKey{}).(Call); audited {
		return c
	}
	return Off
}

// Off is a Log, Calls and Call that audits nothing.
var Off off

type off struct{}

func (off) Calls(func(context.Context)) Calls                               { return Off }
func (off) HTTP(next http.Handler) http.Handler                             { return next }
func (off) Gateway(next http.Handler) http.Handler                          { return next }
func (off) GatewayConn(c grpc.ClientConnInterface) grpc.ClientConnInterface { return c }
func (off) Automatic(string, uint64)                                        {}
func (off) Registrar(next grpc.ServiceRegistrar) grpc.ServiceRegistrar      { return next }
func (off) Begin(ctx context.Context, _ string) (context.Context, Call)     { return ctx, Off }
func (off) End(Call, any, error)                                            {}
func (off) Request(context.Context, Carrier, error)                         {}
func (off) Refused(context.Context, string, error)                          {}
func (off) Stats() stats.Handler                                            { return nil }
func (off) Received(any)                                                    {}
func (off) Note(string, string)                                             {}
func (off) SetRevision(int64)                                               {}
func (off) SetTrace([16]byte)                                               {}
