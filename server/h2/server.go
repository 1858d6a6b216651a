package h2

import (
	"context"
	"fmt"
	"math"
	"net"
	"net/http"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/peer"

	"sluice/stages/courtesy"
)

// Config is what a Server is built with. Codec and Buffers are required.
type Config struct {
	Codec   encoding.CodecV2
	Unary   grpc.UnaryServerInterceptor  // of all unary methods; may be nil
	Stream  grpc.StreamServerInterceptor // of all others; may be nil
	Buffers mem.BufferPool               // of request messages; may hand out dirty buffers

	MessageBytesMax int           // of a request message, after decompression too
	StreamsMax      uint32        // open calls of a connection; MaxUint32 announces no limit
	Handshake       time.Duration // a client must have said what it is by then; 0: it may take for ever
	WorkersIdle     int           // goroutines that are kept for the next unary calls
	KeepAlive       KeepAlive
	Incoming        *RequestBudget // nil: no limit
	Diverter        Diverter       // may be nil

	// Settled names the unary methods ("/service/method") whose handlers keep nothing of their context once they
	// have returned, nor of what they got from it, such as its Done channel: the next call gets the same one.
	Settled []string
	// OpenEnded reports whether a method, or an HTTP request for a path, may last for as long as its client wishes.
	// Busy ignores such calls. It may be nil.
	OpenEnded func(path string) bool
	// Requests are those that the writing of large answers gives way to; nil for none.
	Requests *courtesy.Requests
	// Ended is told why the server ends a connection, unless it is stopping. reason is "protocol", "keepalive",
	// "stalled" or "diverted". It may be nil.
	Ended func(client net.Addr, reason, detail string)
	// Reset is told of a connection that the other end has reset while it had open calls. It may be nil.
	Reset func(client net.Addr)
	// Refused is told of a call that does not reach its handler, because it is too large or diverted. It must not block
	// or keep ctx, and may be nil.
	Refused func(ctx context.Context, method string, err error)
	// Invalid is told of a call with unusable headers or an unknown method, and of a unary request that cannot be
	// decoded. It must not block, and may be nil.
	Invalid func(err error)
}

// KeepAlive is the policy for pings. Zero fields get grpc's defaults.
type KeepAlive struct {
	Interval      time.Duration // the server pings a client that has said nothing for so long; 0: 2h
	Timeout       time.Duration // and closes the connection when that has no answer within this; 0: 20s
	ClientMinTime time.Duration // a client may ping this often; 0: every 5 minutes
	WithoutCalls  bool          // a client may ping while it has no call
}

// Grpc's defaults.
const (
	keepAliveInterval = 2 * time.Hour
	keepAliveTimeout  = 20 * time.Second
	keepAliveMinTime  = 5 * time.Minute
)

// Conn is a connection whose handshake is over.
type Conn struct {
	net.Conn
	// Plain is the connection that Conn is a cover of when bytes written to either are the same, such as a TCP
	// connection without TLS: large answers are then written in one system call. Nil with TLS.
	// If Conn has a method CountWritten(int64), it is told of those bytes, and of 0 before a write that may block.
	Plain net.Conn
	Peer  peer.Peer // what peer.FromContext finds
	// Web serves the requests that are none of gRPC. Nil refuses them, with 415.
	Web http.Handler
}

// Server serves connections. It is a grpc.ServiceRegistrar: register all services before the first connection.
type Server struct {
	// Fixed before the first connection.
	cfg      Config
	methods  map[string]*method // by path
	services map[string]bool
	settled  map[string]bool

	calls   sync.Pool // of *stream, of settled methods
	large   sync.Pool // of *[]byte, output buffers
	workers workers

	mu       sync.Mutex // guards below: connections that begin and end, and the stop
	conns    map[*conn]struct{}
	draining bool // no connection begins any more
	changed  sync.Cond
}

var _ grpc.ServiceRegistrar = (*Server)(nil)

// method is a registered method: unary is set, or desc is.
type method struct {
	service any // its implementation
	path    string
	settled bool
	web     bool // it stands for all requests that are none of gRPC
	unary   grpc.MethodHandler
	desc    *grpc.StreamDesc
	info    *grpc.StreamServerInfo

	openEnded bool
}

// New makes a server without services.
func New(cfg Config) *Server {
	k := &cfg.KeepAlive
	for _, d := range []struct {
		field     *time.Duration
		otherwise time.Duration
	}{{&k.Interval, keepAliveInterval}, {&k.Timeout, keepAliveTimeout}, {&k.ClientMinTime, keepAliveMinTime}} {
		if *d.field == 0 {
			*d.field = d.otherwise
		}
	}
	if cfg.OpenEnded == nil {
		cfg.OpenEnded = func(string) bool { return false }
	}
	if cfg.StreamsMax == 0 {
		cfg.StreamsMax = math.MaxUint32
	}
	s := &Server{
		cfg: cfg, methods: make(map[string]*method), services: make(map[string]bool),
		settled: make(map[string]bool), conns: make(map[*conn]struct{}),
	}
	for _, path := range cfg.Settled {
		s.settled[path] = true
	}
	s.workers.max = cfg.WorkersIdle
	s.changed.L = &s.mu
	return s
}

// RegisterService adds a service, as grpc.Server does. A service that is there already is a bug of the caller.
func (s *Server) RegisterService(d *grpc.ServiceDesc, service any) {
	if s.services[d.ServiceName] {
		panic("h2: service " + d.ServiceName + " is registered twice")
	}
	s.services[d.ServiceName] = true
	for i := range d.Methods {
		path := "/" + d.ServiceName + "/" + d.Methods[i].MethodName
		s.methods[path] = &method{
			service: service, path: path, settled: s.settled[path], unary: d.Methods[i].Handler,
			openEnded: s.cfg.OpenEnded(path),
		}
	}
	for i := range d.Streams {
		desc := &d.Streams[i]
		path := "/" + d.ServiceName + "/" + desc.StreamName
		s.methods[path] = &method{
			service: service, path: path, desc: desc, openEnded: s.cfg.OpenEnded(path),
			info: &grpc.StreamServerInfo{
				FullMethod: path, IsClientStream: desc.ClientStreams, IsServerStream: desc.ServerStreams,
			},
		}
	}
}

// Serve serves a connection until it ends, and closes it. What is read from it first is the client's preface.
func (s *Server) Serve(nc Conn) {
	c := newConn(s, nc)
	s.mu.Lock()
	if s.draining {
		s.mu.Unlock()
		nc.Close()
		return
	}
	s.conns[c] = struct{}{}
	s.mu.Unlock()
	c.run()
	s.mu.Lock()
	delete(s.conns, c)
	s.changed.Broadcast()
	s.mu.Unlock()
}

// GracefulStop tells all clients to go away and waits until their calls and then their connections have ended.
// No connection begins any more.
func (s *Server) GracefulStop() {
	s.mu.Lock()
	s.draining = true
	for c := range s.conns {
		c.stop()
	}
	for len(s.conns) > 0 {
		s.changed.Wait()
	}
	s.mu.Unlock()
	s.workers.stop()
}

// Stop closes all connections, which cancels their calls. It does not wait for handlers that go on regardless.
func (s *Server) Stop() {
	s.mu.Lock()
	s.draining = true
	closing := make([]*conn, 0, len(s.conns))
	for c := range s.conns {
		closing = append(closing, c)
	}
	s.mu.Unlock()
	for _, c := range closing { // closing TLS writes, and may wait
		c.abort()
	}
	s.mu.Lock()
	for len(s.conns) > 0 {
		s.changed.Wait()
	}
	s.mu.Unlock()
	s.workers.stop()
}

// Call names a call for whoever watches over it from outside. It outlives the call.
type Call struct {
	c  *conn
	id uint32
}

// CallOf returns the call that ctx belongs to, false if no Server of this package serves it.
func CallOf(ctx context.Context) (Call, bool) {
	st, ok := ctx.Value(callKey{}).(*stream)
	if !ok {
		return Call{}, false
	}
	return Call{st.c, st.id}, true
}

// Reset gives the call up: its context ends, what waits to be sent is dropped, and the client is told. A call
// that is over already is left alone. When the client takes nothing of its whole connection any more, so that
// it cannot be told, the connection is closed and Reset returns true.
func (c Call) Reset() (closed bool) { return c.c.resetStalled(c.id) }

// String names the call in logs.
func (c Call) String() string { return fmt.Sprintf("%v stream %d", c.c.peer.Addr, c.id) }
