package audit

import (
	"context"
	"net/http"
	"strconv"
	"sync/atomic"

	"google.golang.org/grpc"

	"sluice/server/access/auditing"
	"sluice/server/access/caller"
)

type gatewayKey struct{}

func httpOrigin(r *http.Request, via string) origin {
	if peer, ok := r.Context().Value(auditing.SocketKey{}).(string); ok {
		return origin{via: "socket", client: peer}
	}
	name, _ := caller.CertificateName(caller.WithTLS(r.Context(), r.TLS))
	return origin{via, r.RemoteAddr, name}
}

// HTTP audits the requests to an administrative handler. A GET that is not denied is logged only at the level All.
func (l *Log) HTTP(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := l.newCall(r.Context(), r.Method+" "+r.URL.Path, Admin)
		recorded := &statusWriter{w, http.StatusOK}
		next.ServeHTTP(recorded, r.WithContext(c))
		denied := recorded.status == http.StatusUnauthorized || recorded.status == http.StatusForbidden
		if r.Method == http.MethodGet && !denied && l.level() < All {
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

// GatewayConn notes which requests become calls on conn.
func (l *Log) GatewayConn(conn grpc.ClientConnInterface) grpc.ClientConnInterface {
	return gatewayConn{conn}
}

type gatewayConn struct{ next grpc.ClientConnInterface }

func (c gatewayConn) Invoke(ctx context.Context, method string, request, reply any, opts ...grpc.CallOption) error {
	return c.next.Invoke(forward(ctx), method, request, reply, opts...)
}

func (c gatewayConn) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return c.next.NewStream(forward(ctx), desc, method, opts...)
}

func forward(ctx context.Context) context.Context {
	if g, ok := ctx.Value(gatewayKey{}).(*gatewayRequest); ok {
		g.forwarded.Store(true)
	}
	return ctx
}
