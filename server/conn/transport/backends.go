package transport

import (
	"context"
	"io"
	"log"
	"math"
	"net"
	"net/http"
	"sync"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	_ "google.golang.org/grpc/encoding/gzip" // clients may compress, as with etcd
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/keepalive"

	"sluice/server/conn/clientconn"
	"sluice/server/conn/drain"
	"sluice/server/conn/unserved"
	"sluice/server/h2"
)

// backends are the servers to which connections are dispatched.
type backends struct {
	endpoints []*Endpoint
	handler   http.Handler // for non-gRPC requests
	toPlain   *connQueue   // plaintext gRPC, for grpc-go
	toTLS     *connQueue   // TLS clients that offer only h2, for grpc-go
	toHTTP    *connQueue   // plaintext HTTP/1.1
	toHTTPS   *connQueue   // TLS clients that may use HTTP/1.1

	tls, web    *grpc.Server // nil without TLS; tls also if the transport is native
	native      *h2.Server   // plaintext gRPC; nil unless the transport is native
	nativeTLS   *h2.Server   // HTTP/2 over TLS; nil without TLS, or unless the transport is native
	http, https *http.Server
	closeOnce   sync.Once
}

// prepare creates the servers that the endpoints need. After Shutdown it closes the endpoints and returns nil.
func (s *Server) prepare(endpoints []*Endpoint, handler http.Handler) *backends {
	var addr net.Addr = clientconn.MemoryAddr{}
	secure := false
	for _, e := range endpoints {
		addr = e.Addr()
		secure = secure || e.secure.enabled()
	}
	quiet := log.New(io.Discard, "", 0)
	b := &backends{
		endpoints: endpoints, handler: handler,
		toPlain: newConnQueue(addr), toTLS: newConnQueue(addr),
		toHTTP: newConnQueue(addr), toHTTPS: newConnQueue(addr),
		http: &http.Server{
			Handler: handler, ErrorLog: quiet, ReadHeaderTimeout: s.cfg.HandshakeTimeout, IdleTimeout: httpIdleTimeout,
			ConnContext: clientconn.NewContext, ConnState: s.cfg.ConnState,
		},
	}
	s.requests.Track(b.http)
	if s.cfg.Native {
		b.native = s.newNative(s.cfg.StreamsMax, h2.KeepAlive{ClientMinTime: s.cfg.KeepAliveMinTime, WithoutCalls: true})
	}
	if secure {
		streams := min(s.cfg.StreamsMax, math.MaxInt32)
		if s.cfg.Native { // the ping policy is as lenient as that of net/http
			b.nativeTLS = s.newNative(streams, h2.KeepAlive{ClientMinTime: time.Nanosecond, WithoutCalls: true})
		} else {
			b.tls = s.newGRPC(&s.remoteCalls, s.cfg.StreamWorkers, s.laxKeepAlive()...)
		}
		b.web = s.newGRPC(new(drain.GRPC), 0) // s.requests covers its calls
		b.https = &http.Server{
			Handler: b.route(handler), ErrorLog: quiet, ReadHeaderTimeout: s.cfg.HandshakeTimeout,
			ConnContext: clientconn.NewContext, ConnState: s.cfg.ConnState,
			HTTP2: &http.HTTP2Config{MaxConcurrentStreams: int(streams)},
		}
		s.requests.Track(b.https)
		ServeHTTP2(b.https)
		b.https.IdleTimeout = httpIdleTimeout // only now, or HTTP/2 would inherit it
	}
	s.mu.Lock()
	shutDown := s.shutDown
	s.backends = b
	s.mu.Unlock()
	if shutDown {
		s.stop(b)
		return nil
	}
	return b
}

// ServeHTTP2 makes s use the HTTP/2 implementation of golang.org/x/net. s must have no TLS configuration and must
// not be serving yet. Up to Go 1.26, the one in net/http resizes its HPACK table at a client's request while it is
// encoding a response, which crashes the process with "concurrent map read and map write".
func ServeHTTP2(s *http.Server) {
	if err := http2.ConfigureServer(s, nil); err != nil { //nolint:staticcheck // its replacement has the bug above
		panic(err) // only the cipher suites of a TLS configuration can cause this
	}
}

// grpcWorkersMax bounds the workers of a grpc-go server, which starts all of them at once.
const grpcWorkersMax = 16384

// newGRPC creates a grpc-go server with all services.
func (s *Server) newGRPC(calls *drain.GRPC, workers int, extra ...grpc.ServerOption) *grpc.Server {
	rejected := unserved.NewGRPC(s.cfg.Tracer)
	opts := append([]grpc.ServerOption{
		grpc.InTapHandle(rejected.Tap),
		grpc.Creds(calls.Credentials(clientconn.Credentials(s.cfg.Tracker))),
		grpc.ForceServerCodecV2(s.cfg.Codec),
		grpc.UnaryInterceptor(s.cfg.Unary),
		grpc.StreamInterceptor(s.cfg.Stream),
		grpc.MaxRecvMsgSize(s.cfg.MessageBytesMax),
		grpc.MaxSendMsgSize(math.MaxInt32),
		grpc.MaxConcurrentStreams(s.cfg.StreamsMax),
		grpc.ConnectionTimeout(s.cfg.HandshakeTimeout),
		experimental.BufferPool(s.cfg.Buffers),
	}, extra...)
	if workers > 0 {
		opts = append(opts, grpc.NumStreamWorkers(uint32(min(workers, grpcWorkersMax))))
	}
	if handler := s.cfg.Audit.Stats(); handler != nil {
		opts = append(opts, grpc.StatsHandler(handler))
	}
	g := grpc.NewServer(opts...)
	s.cfg.Register(s.cfg.Audit.Registrar(rejected.Registrar(g)))
	return g
}

// plainKeepAlive is the policy of the plaintext listeners.
func (s *Server) plainKeepAlive() []grpc.ServerOption {
	return append(s.serverPings(), grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{
		MinTime: max(s.cfg.KeepAliveMinTime, 0), PermitWithoutStream: true, // 0 selects grpc's default
	}))
}

// laxKeepAlive allows pings at any rate, like etcd's TLS listeners, which use net/http.
func (s *Server) laxKeepAlive() []grpc.ServerOption {
	return append(s.serverPings(), grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{
		MinTime: time.Nanosecond, PermitWithoutStream: true,
	}))
}

func (s *Server) serverPings() []grpc.ServerOption {
	if s.cfg.KeepAliveInterval <= 0 || s.cfg.KeepAliveTimeout <= 0 {
		return nil
	}
	return []grpc.ServerOption{grpc.KeepaliveParams(keepalive.ServerParameters{
		Time: s.cfg.KeepAliveInterval, Timeout: s.cfg.KeepAliveTimeout,
	})}
}

// newNative creates a native server with all services. streams limits the concurrent calls per connection.
func (s *Server) newNative(streams uint32, pings h2.KeepAlive) *h2.Server {
	pings.Interval, pings.Timeout = s.cfg.KeepAliveInterval, s.cfg.KeepAliveTimeout
	if pings.Interval <= 0 || pings.Timeout <= 0 {
		pings.Interval, pings.Timeout = 0, 0
	}
	g := h2.New(h2.Config{
		Codec: s.cfg.Codec, Unary: s.cfg.Unary, Stream: s.cfg.Stream, Buffers: s.cfg.Buffers,
		MessageBytesMax: s.cfg.MessageBytesMax, Incoming: s.cfg.Incoming, Diverter: s.cfg.Diverter,
		StreamsMax: streams, Handshake: s.cfg.HandshakeTimeout, WorkersIdle: s.cfg.StreamWorkers,
		KeepAlive: pings, Settled: s.cfg.Settled, Requests: s.cfg.Requests, OpenEnded: drain.OpenEnded,
		Ended:   newEndings(s.cfg.Registry, s.cfg.Logger, s.cfg.Tracer).record,
		Reset:   (&resets{log: s.cfg.Logger}).record,
		Invalid: func(err error) { unserved.Invalid(s.cfg.Tracer, err) },
		Refused: func(ctx context.Context, method string, err error) {
			s.cfg.Audit.Refused(ctx, method, err)
			if s.cfg.Refused != nil {
				s.cfg.Refused(ctx, method, err)
			}
		},
	})
	s.cfg.Register(s.cfg.Audit.Registrar(g))
	return g
}
