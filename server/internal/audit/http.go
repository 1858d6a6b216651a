package audit

import (
	"context"
	"crypto/subtle"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"sluice/server/internal/caller"
)

// originKey is the metadata in which the JSON gateway names its client. A value counts only with the Log's secret.
const originKey = "sluice-origin-bin"

type (
	socketKey  struct{}
	gatewayKey struct{}
)

// WithSocket marks a connection as one to the admin socket. peer describes the process at its other end.
func WithSocket(ctx context.Context, peer string) context.Context {
	return context.WithValue(ctx, socketKey{}, peer)
}

func httpOrigin(r *http.Request, via string) origin {
	if peer, ok := r.Context().Value(socketKey{}).(string); ok {
		return origin{via: "socket", client: peer}
	}
	name, _ := caller.CertificateName(caller.WithTLS(r.Context(), r.TLS))
	return origin{via, r.RemoteAddr, name}
}

// HTTP audits the requests to an administrative handler. A GET that is not denied is logged only at the level All.
func (l *Log) HTTP(next http.Handler) http.Handler {
	if l == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := l.newCall(r.Context(), r.Method+" "+r.URL.Path, Admin)
		recorded := &statusWriter{w, http.StatusOK}
		next.ServeHTTP(recorded, r.WithContext(c))
		denied := recorded.status == http.StatusUnauthorized || recorded.status == http.StatusForbidden
		if r.Method == http.MethodGet && !denied && l.level < All {
			return
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if name, _, ok := r.BasicAuth(); ok && denied {
			c.note("target_user", name)
		}
		if prefix := r.URL.Query().Get("prefix"); prefix != "" {
			c.addKey("usage", "", []byte(prefix), nil)
		}
		c.origin, c.result = httpOrigin(r, "http"), strconv.Itoa(recorded.status)
		c.follow(r.Header.Get("Traceparent"))
		l.write(c)
	})
}

type statusWriter struct {
	http.ResponseWriter
	status int
}

func (w *statusWriter) WriteHeader(status int) {
	w.status = status
	w.ResponseWriter.WriteHeader(status)
}

func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// gatewayRequest is a request to the JSON gateway.
type gatewayRequest struct {
	origin
	forwarded atomic.Bool // it has become a gRPC call, which has the line
}

// Gateway audits the JSON gateway, which must make its calls through GatewayConn. A request that does not become a
// call, because it is malformed, too large or denied, is logged at every level.
func (l *Log) Gateway(next http.Handler) http.Handler {
	if l == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		g := &gatewayRequest{origin: httpOrigin(r, "json")}
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), gatewayKey{}, g)))
		if !g.forwarded.Load() {
			c := l.newCall(r.Context(), r.Method+" "+r.URL.Path, Admin)
			c.origin, c.result = g.origin, "Rejected"
			c.follow(r.Header.Get("Traceparent"))
			l.write(c)
		}
	})
}

// GatewayConn makes the calls on conn carry the address and certificate of the gateway's client.
func (l *Log) GatewayConn(conn grpc.ClientConnInterface) grpc.ClientConnInterface {
	if l == nil {
		return conn
	}
	return gatewayConn{l, conn}
}

type gatewayConn struct {
	log  *Log
	next grpc.ClientConnInterface
}

func (c gatewayConn) Invoke(ctx context.Context, method string, request, reply any, opts ...grpc.CallOption) error {
	return c.next.Invoke(c.forward(ctx), method, request, reply, opts...)
}

func (c gatewayConn) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return c.next.NewStream(c.forward(ctx), desc, method, opts...)
}

func (c gatewayConn) forward(ctx context.Context) context.Context {
	g, ok := ctx.Value(gatewayKey{}).(*gatewayRequest)
	if !ok {
		return ctx
	}
	g.forwarded.Store(true)
	// A client of a Unix socket chooses its own address, which could contain the separator.
	client := strings.ReplaceAll(g.client, "\n", " ")
	return metadata.AppendToOutgoingContext(ctx, originKey, c.log.secret+"\n"+client+"\n"+g.certificate)
}

func (l *Log) forwardedOrigin(ctx context.Context) (origin, bool) {
	for _, value := range metadata.ValueFromIncomingContext(ctx, originKey) {
		parts := strings.SplitN(value, "\n", 3)
		if len(parts) == 3 && subtle.ConstantTimeCompare([]byte(parts[0]), []byte(l.secret)) == 1 {
			return origin{"json", parts[1], parts[2]}, true
		}
	}
	return origin{}, false
}
