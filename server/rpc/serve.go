package rpc

import (
	"context"
	"math"
	"net"
	"net/http"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"sluice/server/conn/clientconn"
	"sluice/server/conn/transport"
	"sluice/server/rpc/calltrace"
)

// newTransport creates the server that carries the services.
func (s *Server) newTransport() *transport.Server {
	cfg := &s.cfg
	return transport.New(transport.Config{
		Register: s.register, Codec: s.codec, Unary: s.unary, Stream: s.stream, Audit: s.audit,
		Native: cfg.Transport == TransportNative, Settled: settledMethods(), Requests: cfg.Requests,
		Buffers: cfg.Buffers, Tracker: clientconn.NewTracker(), Logger: s.logger, Ready: cfg.Ready,
		ConnState: cfg.ConnState,
		Incoming:  s.requestBudget(), Diverter: s.diverter(), Registry: cfg.Metrics.Registry(),
		Refused: calltrace.Refused(cfg.Tracer), AwaitLeader: s.state.AwaitLeader,
		Tracer: cfg.Tracer, Handshake: cfg.Handshake,

		MessageBytesMax:   int(cfg.RequestBytesMax) + requestOverhead,
		StreamsMax:        cfg.StreamsMax,
		StreamWorkers:     cfg.StreamWorkers,
		HandshakeTimeout:  cfg.HandshakeTimeout,
		KeepAliveMinTime:  cfg.KeepAliveMinTime,
		KeepAliveInterval: cfg.KeepAliveInterval,
		KeepAliveTimeout:  cfg.KeepAliveTimeout,
	})
}

// Serve serves the endpoints, passing non-gRPC requests to handler. It returns when all connections have ended:
// nil after Shutdown, or the first fatal error. Until then, open streams are served. Call it once.
func (s *Server) Serve(ctx context.Context, endpoints []*transport.Endpoint, handler http.Handler) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.state.Start(ctx)
	s.watches.Start(ctx)
	go s.budget.Run(ctx, s.abortStalled)
	go s.loads.Run(ctx, s.hasLease)
	return s.transport.Serve(ctx, endpoints, handler)
}

// Shutdown stops accepting, sends GOAWAY and waits for in-flight calls until ctx is done. It serves open-ended
// calls, such as watches, only for as long as it waits for others, and then closes their connections.
func (s *Server) Shutdown(ctx context.Context) {
	s.stopping.Store(true)
	s.transport.Shutdown(ctx)
}

// DialMemory opens an in-process connection for plaintext gRPC. It blocks until Serve accepts it.
func (s *Server) DialMemory(ctx context.Context) (net.Conn, error) {
	return s.transport.DialMemory(ctx)
}

// DialLocal connects to the services from inside the process: what the JSON gateway uses.
func (s *Server) DialLocal() (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///local",
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return s.DialMemory(ctx) }),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithUnaryInterceptor(nameFence),
		grpc.WithIdleTimeout(0), // even when stopped, its timer can keep a closed member in memory for 30 minutes
		// grpc-go's dynamic window would buffer up to 16 MiB for each watcher that waits for memory.
		grpc.WithStaticStreamWindowSize(64<<10), grpc.WithStaticConnWindowSize(16<<20),
		grpc.WithDefaultCallOptions(
			grpc.MaxCallRecvMsgSize(math.MaxInt32), grpc.MaxCallSendMsgSize(math.MaxInt32)),
	)
}

// abortStalled aborts the call of a client that has stopped reading.
func (s *Server) abortStalled(c clientconn.Caller) {
	msg := "reset the call of a client that does not read its answer"
	if closed := c.Abort(); closed {
		msg = "closed connection of a client that does not read its answer"
	}
	s.logger.Warn(msg, zap.String("remote-addr", c.Conn.Remote()))
}

// watchStall returns a timer that aborts the call unless it is reset at least every ReadStall.
func (s *Server) watchStall(ctx context.Context) *time.Timer {
	c := clientconn.CallerOf(ctx)
	return time.AfterFunc(s.cfg.ReadStall, func() {
		if c.Conn != nil {
			s.abortStalled(c)
		}
	})
}
