// Package transport binds listeners and shares each client port between gRPC and HTTP, in plaintext and over TLS. It
// does not depend on the services that it carries. In plaintext, the first bytes tell HTTP/2 from HTTP/1. With TLS, the
// negotiated protocol does.
//
// HTTP/2 connections are served by package h2, or by grpc-go if Config.Native is false. In that case net/http serves
// TLS clients that also offer HTTP/1.1, and passes their gRPC requests to grpc-go. In-process connections always use
// grpc-go.
package transport

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"

	"sluice/server/access/auditing"
	"sluice/server/conn/clientconn"
	"sluice/server/conn/drain"
	"sluice/server/h2"
	"sluice/stages/courtesy"
	"sluice/tracing/tracer"
)

// Config describes the services and the limits of their connections. It has no defaults.
type Config struct {
	// Register adds the services. It is called once for each underlying gRPC server.
	Register func(grpc.ServiceRegistrar)
	Codec    encoding.CodecV2
	Unary    grpc.UnaryServerInterceptor
	Stream   grpc.StreamServerInterceptor
	Audit    auditing.Calls // is told of calls that reach no handler; may be nil
	// Refused is also told of them, by the native transport only. It may be nil.
	Refused func(ctx context.Context, method string, err error)
	// Tracer counts the other attempts that reach no handler. It may be nil.
	Tracer *tracer.Tracer
	// Handshake is told the result of each TLS handshake, unless it resumes a session. It may be nil.
	Handshake func(*clientconn.Conn, error)

	Native   bool               // serve HTTP/2 with package h2 instead of grpc-go
	Settled  []string           // see h2.Config
	Requests *courtesy.Requests // see h2.Config

	MessageBytesMax  int           // largest received message
	StreamsMax       uint32        // concurrent calls per connection
	StreamWorkers    int           // goroutines kept for calls; negative for none
	HandshakeTimeout time.Duration // how long a new connection may stay silent
	KeepAliveMinTime time.Duration // shortest interval between a plaintext client's pings; 0 for gRPC's default
	// KeepAliveInterval and KeepAliveTimeout control server pings. If either is 0, gRPC's defaults apply.
	KeepAliveInterval, KeepAliveTimeout time.Duration

	Incoming *h2.RequestBudget // of the native transport
	Diverter h2.Diverter       // likewise; may be nil

	// Ready delays the readiness messages in the log until it is closed. nil means no delay.
	Ready <-chan struct{}
	// AwaitLeader, if set, delays them further, and cancels them by returning false.
	AwaitLeader func(context.Context) bool

	ConnState func(net.Conn, http.ConnState) // of the HTTP servers; may be nil

	Buffers  mem.BufferPool
	Tracker  *clientconn.Tracker
	Logger   *zap.Logger
	Registry prometheus.Registerer // may be nil
}

// Server accepts client connections and dispatches each to a gRPC or HTTP server.
type Server struct {
	// Fixed at New.
	cfg     Config
	toLocal *connQueue   // in-process connections
	local   *grpc.Server // serves toLocal
	plain   *grpc.Server // serves plaintext connections; nil if the transport is native

	// Work is for the handlers of open-ended calls.
	Work drain.Work
	// What Shutdown waits for: grpc-go's in-process calls, its other calls, and the requests of net/http.
	localCalls, remoteCalls drain.GRPC
	requests                drain.HTTP
	sockets                 drain.Sockets // the network connections of all servers

	stopped  chan struct{} // closed when all connections have ended
	stopOnce sync.Once

	mu       sync.Mutex // guards the fields below; taken by Serve and Shutdown
	backends *backends  // set by Serve
	shutDown bool       // Shutdown was called before Serve
}

// New returns a server. Call Shutdown to release it, even if it never served.
func New(cfg Config) *Server {
	cfg.Audit = cmp.Or[auditing.Calls](cfg.Audit, auditing.Off)
	s := &Server{cfg: cfg, toLocal: newConnQueue(clientconn.MemoryAddr{}), stopped: make(chan struct{})}
	s.local = s.newGRPC(&s.localCalls, cfg.StreamWorkers, s.plainKeepAlive()...)
	if !cfg.Native {
		s.plain = s.newGRPC(&s.remoteCalls, cfg.StreamWorkers, s.plainKeepAlive()...)
	}
	return s
}

// Serve serves the endpoints, passing non-gRPC requests to handler. It returns when all connections have ended:
// nil after Shutdown, or the first fatal error. Call it once.
func (s *Server) Serve(ctx context.Context, endpoints []*Endpoint, handler http.Handler) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	b := s.prepare(endpoints, handler)
	if b == nil {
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
				s.stop(b) // one failure stops all servers
			}
			return err
		})
	}
	run(func() error { return s.local.Serve(s.toLocal) })
	run(func() error { return b.http.Serve(b.toHTTP) })
	if s.plain != nil {
		run(func() error { return s.plain.Serve(b.toPlain) })
	}
	if b.tls != nil {
		run(func() error { return b.tls.Serve(b.toTLS) })
	}
	if b.https != nil {
		run(func() error { return b.https.Serve(b.toHTTPS) })
	}
	for _, e := range endpoints {
		run(e.accept(func(c net.Conn) { s.dispatch(ctx, b, e, s.sockets.Track(clientconn.New(c, s.cfg.Tracker))) }))
	}
	stopped := make(chan error, 1)
	go func() {
		<-s.stopped // the accept loops end earlier, when draining starts
		stopped <- running.Wait()
	}()
	if s.cfg.Ready != nil {
		select {
		case <-s.cfg.Ready:
		case err := <-stopped:
			return err
		}
	}
	if s.cfg.AwaitLeader == nil || s.cfg.AwaitLeader(ctx) {
		for _, e := range endpoints {
			s.announce(e)
		}
	}
	return <-stopped
}

// announce logs etcd's readiness messages, which scripts wait for.
func (s *Server) announce(e *Endpoint) {
	address := e.Addr().String()
	s.cfg.Logger.Info("ready to serve client requests")
	if e.plain.enabled() {
		s.cfg.Logger.Info("serving client traffic insecurely; this is strongly discouraged!",
			zap.Stringer("traffic", e.plain), zap.String("address", address))
	}
	if e.secure.enabled() {
		s.cfg.Logger.Info("serving client traffic securely",
			zap.Stringer("traffic", e.secure), zap.String("address", address))
	}
}

// DialMemory opens an in-process connection for plaintext gRPC. It blocks until Serve accepts it.
func (s *Server) DialMemory(ctx context.Context) (net.Conn, error) { return s.toLocal.dial(ctx) }

// closeEndpoints stops accepting connections.
func (b *backends) closeEndpoints() {
	b.closeOnce.Do(func() {
		for _, e := range b.endpoints {
			_ = e.Close()
		}
	})
}

// stop closes everything immediately. net/http goes first, because on its connections grpc-go waits for all calls,
// including those blocked on a client that does not read.
func (s *Server) stop(b *backends) {
	b.closeEndpoints()
	_ = b.http.Close()
	if b.https != nil {
		_ = b.https.Close()
	}
	for _, g := range []*grpc.Server{s.local, s.plain, b.tls, b.web} {
		if g != nil {
			g.Stop()
		}
	}
	for _, g := range []*h2.Server{b.native, b.nativeTLS} {
		if g != nil {
			g.Stop()
		}
	}
	s.stopOnce.Do(func() { close(s.stopped) })
}
