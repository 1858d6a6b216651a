package rpc

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"math"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"
	"golang.org/x/net/http2"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"sluice/server/h2"
)

const (
	// preface is how every HTTP/2 connection begins.
	preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
	// tlsRecord is the first byte of a TLS handshake.
	tlsRecord = 0x16
	// idleHTTP is how long an HTTP/1.1 connection may wait for its next request.
	idleHTTP = 5 * time.Minute
	// acceptPause is how long accepting stops when the process has no file descriptors left.
	acceptPause = 50 * time.Millisecond
)

// served is the part of a Server that exists while it serves.
type served struct {
	endpoints []*Endpoint
	handler   http.Handler // of what is not gRPC
	toPlain   *handover    // plaintext gRPC, for grpc-go
	toTLS     *handover    // TLS clients that offer only h2, for grpc-go
	toHTTP    *handover    // plaintext HTTP/1.1
	toHTTPS   *handover    // TLS clients that speak HTTP/1.1, or may

	tls, web    *grpc.Server // nil without TLS; tls also if the transport is native
	native      *h2.Server   // plaintext gRPC; nil unless the transport is native
	nativeTLS   *h2.Server   // HTTP/2 over TLS; nil without TLS, or unless the transport is native
	http, https *http.Server
	stop        sync.Once
}

// Serve serves the endpoints until Shutdown, with handler for what is not gRPC. It returns nil after Shutdown,
// else the error that made it give up. It is called once.
func (s *Server) Serve(ctx context.Context, endpoints []*Endpoint, handler http.Handler) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	v := s.prepare(endpoints, handler)
	if v == nil {
		return nil
	}
	var running errgroup.Group
	run := func(serve func() error) {
		running.Go(func() error {
			err := serve()
			if errors.Is(err, grpc.ErrServerStopped) || errors.Is(err, http.ErrServerClosed) ||
				errors.Is(err, net.ErrClosed) {
				err = nil
			}
			if err != nil {
				s.cut(v) // one that fails ends the others
			}
			return err
		})
	}
	run(func() error { return s.plain.Serve(s.local) })
	run(func() error { return s.plain.Serve(v.toPlain) })
	run(func() error { return v.http.Serve(v.toHTTP) })
	if v.tls != nil {
		run(func() error { return v.tls.Serve(v.toTLS) })
	}
	if v.https != nil {
		run(func() error { return v.https.Serve(v.toHTTPS) })
	}
	go s.leaders.run(ctx)
	if s.cfg.HealthNeedsLeader {
		go s.serves.watch(ctx, s.m, s.cfg.ElectionTimeout)
	}
	s.freeSenders.Store(1)
	go s.sendWatches(ctx)
	go s.sweepStalled(ctx)
	go s.loads.run(ctx)
	for _, e := range endpoints {
		run(func() error { // a client may be slow to say what it wants
			return AcceptAll(e.listener, func(c net.Conn) { go s.welcome(ctx, v, e, newClientConn(c, s.loads)) })
		})
		s.announce(e)
	}
	return running.Wait()
}

// announce writes the lines that scripts wait for.
//
// Rule: contract/operations.md section 6.2.
func (s *Server) announce(e *Endpoint) {
	address := e.Addr().String()
	s.logger.Info("ready to serve client requests")
	if e.plain.any() {
		s.logger.Info("serving client traffic insecurely; this is strongly discouraged!",
			zap.Stringer("traffic", e.plain), zap.String("address", address))
	}
	if e.secure.any() {
		s.logger.Info("serving client traffic securely",
			zap.Stringer("traffic", e.secure), zap.String("address", address))
	}
}

// prepare makes the servers that the endpoints need. After Shutdown it closes the endpoints, and returns nil.
func (s *Server) prepare(endpoints []*Endpoint, handler http.Handler) *served {
	var addr net.Addr = memoryAddr{}
	secure := false
	for _, e := range endpoints {
		addr = e.Addr()
		secure = secure || e.secure.any()
	}
	quiet := log.New(io.Discard, "", 0)
	v := &served{
		endpoints: endpoints, handler: handler,
		toPlain: newHandover(addr), toTLS: newHandover(addr), toHTTP: newHandover(addr), toHTTPS: newHandover(addr),
		http: &http.Server{
			Handler: handler, ErrorLog: quiet, ReadHeaderTimeout: s.cfg.HandshakeTimeout, IdleTimeout: idleHTTP,
			ConnContext: withConn,
		},
	}
	native := s.cfg.Transport == TransportNative
	if native {
		v.native = s.newNative(s.cfg.StreamsMax, h2.KeepAlive{ClientMinTime: s.cfg.KeepAliveMinTime})
	}
	if secure {
		streams := min(s.cfg.StreamsMax, math.MaxInt32)
		if native { // it is no stricter than net/http
			v.nativeTLS = s.newNative(streams, h2.KeepAlive{ClientMinTime: time.Nanosecond, WithoutCalls: true})
		} else {
			v.tls = s.newGRPC(s.cfg.StreamWorkers, s.laxKeepAlive()...)
		}
		v.web = s.newGRPC(0)
		v.https = &http.Server{
			Handler: v.route(handler), ErrorLog: quiet, ReadHeaderTimeout: s.cfg.HandshakeTimeout,
			ConnContext: withConn,
			HTTP2:       &http.HTTP2Config{MaxConcurrentStreams: int(streams)},
		}
		ServeHTTP2(v.https)
	}
	s.mu.Lock()
	shutDown := s.shutDown
	s.serving = v
	s.mu.Unlock()
	if shutDown {
		s.cut(v)
		return nil
	}
	return v
}

// ServeHTTP2 has s, which has no TLS configuration of its own and does not serve yet, speak HTTP/2 as the module
// golang.org/x/net does, not as net/http does by itself: with Go up to 1.26 that changes its table of header fields
// when a client asks for it, even while it writes an answer with it, and the process ends with "concurrent map read and
// map write".
func ServeHTTP2(s *http.Server) {
	if err := http2.ConfigureServer(s, nil); err != nil { //nolint:staticcheck // what is to be used instead is net/http's
		panic(err) // of the cipher suites in a TLS configuration
	}
}

// route gives gRPC requests of a connection that net/http serves to grpc.
func (v *served) route(handler http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor == 2 && strings.Contains(r.Header.Get("Content-Type"), "application/grpc") {
			v.web.ServeHTTP(w, r)
			return
		}
		handler.ServeHTTP(w, r)
	})
}

// webOf serves what is not gRPC on a connection of our own transport, nil where the endpoint has no such requests.
func (v *served) webOf(e *Endpoint, c net.Conn) http.Handler {
	if !e.secure.http {
		return nil
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		v.handler.ServeHTTP(w, r.WithContext(withConn(r.Context(), c)))
	})
}

// withConn lets the calls on a connection of net/http find it.
func withConn(ctx context.Context, c net.Conn) context.Context {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	return context.WithValue(ctx, connKey{}, c)
}

// AcceptAll gives each the connections that l accepts, until l is closed or fails. It pauses while the process has no
// file descriptors left.
func AcceptAll(l net.Listener, each func(net.Conn)) error {
	for {
		c, err := l.Accept()
		var passing net.Error
		switch {
		case err == nil:
			each(c)
		case errors.As(err, &passing) && passing.Temporary(): //nolint:staticcheck // EMFILE has no other name here
			time.Sleep(acceptPause)
		default:
			return err
		}
	}
}

// welcome finds out what c speaks and hands it to the server that does. A connection that says nothing is
// closed after the handshake timeout.
func (s *Server) welcome(ctx context.Context, v *served, e *Endpoint, c *clientConn) {
	deadline := time.Now().Add(s.cfg.HandshakeTimeout)
	if err := c.SetDeadline(deadline); err != nil {
		c.Close()
		return
	}
	if e.secure.any() {
		secure := true
		if e.plain.any() {
			first, err := c.peek(1)
			if err != nil {
				c.Close()
				return
			}
			secure = first[0] == tlsRecord
		}
		if secure {
			s.welcomeTLS(ctx, v, e, c)
			return
		}
	}
	grpc := !e.plain.http
	if !grpc && e.plain.grpc {
		var err error
		if grpc, err = c.speaksHTTP2(); err != nil {
			c.Close()
			return
		}
	}
	_ = c.SetDeadline(time.Time{})
	switch {
	case !grpc:
		v.toHTTP.give(c)
	case v.native != nil:
		v.native.Serve(h2.Conn{Conn: c, Plain: c.Conn, Peer: c.peer()})
	default:
		v.toPlain.give(c)
	}
}

// peek returns the first n bytes of the connection, which its server reads again.
func (c *clientConn) peek(n int) ([]byte, error) {
	for len(c.peeked) < n {
		b := make([]byte, n-len(c.peeked))
		m, err := c.Conn.Read(b)
		c.peeked = append(c.peeked, b[:m]...)
		if err != nil {
			return nil, err
		}
	}
	return c.peeked[:n], nil
}

// speaksHTTP2 reads until the connection's beginning differs from the preface, or is the preface.
func (c *clientConn) speaksHTTP2() (bool, error) {
	for n := 1; ; n = min(len(c.peeked)+1, len(preface)) {
		if _, err := c.peek(n); err != nil {
			return false, err
		}
		if !bytes.HasPrefix([]byte(preface), c.peeked) {
			return false, nil
		}
		if len(c.peeked) == len(preface) {
			return true, nil
		}
	}
}

// welcomeTLS makes the handshake. Who speaks HTTP/2 goes to our own transport, everybody else to net/http. Without
// our transport the ClientHello decides: who offers only h2 is a gRPC client and goes to grpc-go, which serves nothing
// else, and net/http tells the requests of the others apart.
func (s *Server) welcomeTLS(ctx context.Context, v *served, e *Endpoint, c *clientConn) {
	secure := tls.Server(c, e.tls)
	err := secure.HandshakeContext(ctx)
	st := secure.ConnectionState()
	if err != nil {
		LogRejected(s.logger, "client")(c, st, err)
		secure.Close()
		return
	}
	c.tls = &st
	_ = c.SetDeadline(time.Time{})
	speaksHTTP2 := st.NegotiatedProtocol == "h2" || !e.secure.http
	switch {
	case !e.secure.grpc || !speaksHTTP2:
		v.toHTTPS.give(secure)
	case v.nativeTLS != nil:
		v.nativeTLS.Serve(h2.Conn{Conn: joinedTLS{secure, &c.records}, Peer: c.peer(), Web: v.webOf(e, secure)})
	case e.secure.http && c.offersHTTP1:
		v.toHTTPS.give(secure)
	default:
		v.toTLS.give(secure)
	}
}

// sweepStalled looks for clients that have stopped reading a large answer.
func (s *Server) sweepStalled(ctx context.Context) {
	ticker := time.NewTicker(max(s.cfg.ReadStall/(2*stallContended), time.Millisecond))
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			for _, c := range s.budget.sweep() {
				s.logStalled(c)
			}
		case <-ctx.Done():
			return
		}
	}
}

func (s *Server) logStalled(c client) {
	what := "reset the call of a client that does not read its answer"
	if c.closed {
		what = "closed connection of a client that does not read its answer"
	}
	s.logger.Warn(what, zap.String("remote-addr", c.conn.RemoteAddr().String()))
}

// watchStall gives a call up unless the timer is reset within every stall time.
func (s *Server) watchStall(ctx context.Context) *time.Timer {
	c := clientOf(ctx)
	return time.AfterFunc(s.cfg.ReadStall, func() {
		if c.conn != nil {
			c.giveUp()
			s.logStalled(c)
		}
	})
}

// DialMemory opens a connection from inside the process, on which the client speaks gRPC in plaintext. It waits
// until Serve accepts.
func (s *Server) DialMemory(ctx context.Context) (net.Conn, error) { return s.local.dial(ctx) }

// DialLocal connects to the services from inside the process: what the JSON gateway uses.
func (s *Server) DialLocal() (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///local",
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return s.DialMemory(ctx) }),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(
			grpc.MaxCallRecvMsgSize(math.MaxInt32), grpc.MaxCallSendMsgSize(math.MaxInt32)),
	)
}

// end closes the addresses and the hand-overs.
func (v *served) end() {
	v.stop.Do(func() {
		for _, e := range v.endpoints {
			e.Close()
		}
	})
}

// cut ends everything at once. The connections of net/http go first: on them grpc waits for calls to end, also for one
// whose answer waits for its client.
func (s *Server) cut(v *served) {
	v.end()
	v.http.Close()
	if v.https != nil {
		v.https.Close()
	}
	s.plain.Stop()
	for _, g := range []*grpc.Server{v.tls, v.web} {
		if g != nil {
			g.Stop()
		}
	}
	for _, g := range []*h2.Server{v.native, v.nativeTLS} {
		if g != nil {
			g.Stop()
		}
	}
}

// Shutdown stops serving: no new connections, GOAWAY to the clients, and up to ctx's end for the calls that are
// open. What is still open then, such as watches, is cut.
//
// Rule: contract/client-api.md section 1.7.
func (s *Server) Shutdown(ctx context.Context) {
	s.mu.Lock()
	v := s.serving
	s.shutDown = v == nil
	s.mu.Unlock()
	if v == nil {
		s.plain.Stop()
		return
	}
	v.end()
	var draining sync.WaitGroup
	drain := func(graceful, cut func()) {
		draining.Go(func() {
			done := make(chan struct{})
			go func() {
				defer close(done)
				graceful()
			}()
			select {
			case <-done:
			case <-ctx.Done():
				cut()
				<-done
			}
		})
	}
	httpDrain := func(h *http.Server) {
		drain(func() { _ = h.Shutdown(ctx) }, func() {})
	}
	httpDrain(v.http)
	drain(s.plain.GracefulStop, s.plain.Stop)
	if v.https != nil {
		httpDrain(v.https)
	}
	if v.tls != nil {
		drain(v.tls.GracefulStop, v.tls.Stop)
	}
	for _, g := range []*h2.Server{v.native, v.nativeTLS} {
		if g != nil {
			drain(g.GracefulStop, g.Stop)
		}
	}
	draining.Wait()
	s.cut(v)
}
