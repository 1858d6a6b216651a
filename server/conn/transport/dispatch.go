package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"strings"
	"time"

	"sluice/internal/calls"
	"sluice/server/conn/clientconn"
	"sluice/server/conn/unserved"
	"sluice/server/h2"
)

const (
	// tlsRecord is the first byte of a TLS handshake.
	tlsRecord = 0x16
	// httpIdleTimeout is how long an HTTP/1.1 connection may be idle between requests.
	httpIdleTimeout = 5 * time.Minute
	// acceptBackoff is the pause in accepting when the process is out of file descriptors.
	acceptBackoff = 50 * time.Millisecond
)

// AcceptAll calls handle for each accepted connection until l is closed or fails. It backs off while the process is
// out of file descriptors.
func AcceptAll(l net.Listener, handle func(net.Conn)) error {
	for {
		c, err := l.Accept()
		var netErr net.Error
		switch {
		case err == nil:
			handle(c)
		case errors.As(err, &netErr) && netErr.Temporary(): //nolint:staticcheck // the portable test for EMFILE
			time.Sleep(acceptBackoff)
		default:
			return err
		}
	}
}

// dispatch detects the protocol of c and passes it to the matching server. A silent connection is closed after the
// handshake timeout.
func (s *Server) dispatch(ctx context.Context, b *backends, e *Endpoint, c *clientconn.Conn) {
	deadline := time.Now().Add(s.cfg.HandshakeTimeout)
	if err := c.SetDeadline(deadline); err != nil {
		_ = c.Close()
		return
	}
	if e.secure.enabled() {
		secure := true
		if e.plain.enabled() {
			first, err := c.Peek(1)
			if err != nil {
				_ = c.Close()
				return
			}
			secure = first[0] == tlsRecord
		}
		if secure {
			s.dispatchTLS(ctx, b, e, c)
			return
		}
	}
	grpc := !e.plain.http
	if !grpc && e.plain.grpc {
		var err error
		if grpc, err = c.SpeaksHTTP2(); err != nil {
			_ = c.Close()
			return
		}
		if first, _ := c.Peek(1); first[0] == tlsRecord { // that byte has been read already
			s.cfg.Tracer.CountUnserved(calls.WrongScheme)
		}
	}
	_ = c.SetDeadline(time.Time{})
	e.Deliveries.Watch(c)
	switch {
	case !grpc:
		b.toHTTP.push(c)
	case b.native != nil:
		b.native.Serve(h2.Conn{Conn: c, Plain: c.Conn, Peer: c.Peer()})
	default:
		b.toPlain.push(c)
	}
}

// dispatchTLS performs the handshake, then passes HTTP/2 to the native transport and the rest to net/http. Without
// the native transport, a client that offers only h2 is taken for a gRPC client and goes to grpc-go. Other clients
// go to net/http, which routes each request.
func (s *Server) dispatchTLS(ctx context.Context, b *backends, e *Endpoint, c *clientconn.Conn) {
	secure := tls.Server(c, e.tls)
	err := secure.HandshakeContext(ctx)
	st := secure.ConnectionState()
	if s.cfg.Handshake != nil && !st.DidResume {
		s.cfg.Handshake(c, err)
	}
	if err != nil {
		if reason := unserved.HandshakeReason(err); reason != "" {
			s.cfg.Tracer.CountUnserved(reason)
		}
		LogRejected(s.cfg.Logger, "client")(c, st, err)
		_ = secure.Close()
		return
	}
	c.TLS = &st
	e.Deliveries.Watch(c)
	_ = c.SetDeadline(time.Time{})
	speaksHTTP2 := st.NegotiatedProtocol == "h2" || !e.secure.http
	switch {
	case !e.secure.grpc || !speaksHTTP2:
		b.toHTTPS.push(secure)
	case b.nativeTLS != nil:
		b.nativeTLS.Serve(h2.Conn{Conn: c.CoalesceWrites(secure), Peer: c.Peer(), Web: b.httpHandler(e, secure)})
	case e.secure.http && c.OffersHTTP1:
		b.toHTTPS.push(secure)
	default:
		b.toTLS.push(secure)
	}
}

// route passes gRPC requests received by net/http to grpc-go, and all others to handler.
func (b *backends) route(handler http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor == 2 && strings.Contains(r.Header.Get("Content-Type"), "application/grpc") {
			b.web.ServeHTTP(w, r)
			return
		}
		handler.ServeHTTP(w, r)
	})
}

// httpHandler returns the handler for non-gRPC requests on a native connection, or nil if e serves only gRPC.
func (b *backends) httpHandler(e *Endpoint, c net.Conn) http.Handler {
	if !e.secure.http {
		return nil
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b.handler.ServeHTTP(w, r.WithContext(clientconn.NewContext(r.Context(), c)))
	})
}
