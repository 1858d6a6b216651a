package proxy

import (
	"context"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"
)

const (
	// openMax is how long a stream may take to open on a ready connection before that counts as full. Opening needs no
	// round trip, so it waits only at the server's limit on streams, which gRPC does not reveal.
	openMax = 100 * time.Millisecond
	// windowBytes is how much a member may send ahead on one stream. gRPC would widen that to 16 MiB.
	windowBytes = 2 << 20
)

// pool carries calls that may never end. It adds a connection whenever the others are at the limit that a member or a
// load balancer sets on concurrent streams, and keeps at most one that is idle.
type pool struct {
	config clientv3.Config // fixed

	mu        sync.Mutex // guards what follows, and the counts of the conns
	endpoints []string
	conns     []*pooledConn
	closed    bool
}

// pooledConn has one connection to each member.
type pooledConn struct {
	client *clientv3.Client
	calls  int // that are open or opening
	open   int
	limit  int // how many were open when it was found full; 0 if it never was
}

var _ grpc.ClientConnInterface = (*pool)(nil)

// newPool does not connect before the first call.
func newPool(config clientv3.Config) *pool {
	config.DialOptions = append(slices.Clip(config.DialOptions),
		grpc.WithStaticStreamWindowSize(windowBytes), grpc.WithStaticConnWindowSize(8*windowBytes))
	return &pool{config: config, endpoints: config.Endpoints}
}

// Invoke makes a unary call.
func (p *pool) Invoke(ctx context.Context, method string, request, response any, opts ...grpc.CallOption) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := p.NewStream(ctx, &grpc.StreamDesc{}, method, opts...)
	if err != nil {
		return err
	}
	if err := stream.SendMsg(request); err != nil {
		return err
	}
	return stream.RecvMsg(response)
}

// NewStream opens a stream, which holds its place until ctx ends.
func (p *pool) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	for ctx.Err() == nil {
		c, err := p.acquire()
		if err != nil {
			return nil, err
		}
		conn := c.client.ActiveConnection()
		wasReady := conn.GetState() == connectivity.Ready
		attempt, cancel := context.WithCancel(ctx)
		timer := time.AfterFunc(openMax, cancel) // no request has been sent, so another attempt is safe
		stream, err := conn.NewStream(attempt, desc, method, opts...)
		inTime := timer.Stop()
		if inTime && err == nil {
			p.hold(ctx, c)
			return stream, nil
		}
		cancel()
		state := conn.GetState()
		if !inTime && wasReady && state == connectivity.Ready {
			p.markFull(c)
		}
		p.release(c)
		if inTime {
			return nil, err
		}
		if state == connectivity.TransientFailure { // the timer has cut off gRPC's retries, and would do so again
			return nil, ended(codes.Unavailable, "no member is reachable")
		}
	}
	return nil, status.FromContextError(ctx.Err()).Err()
}

// acquire counts a call on the first connection that has room.
func (p *pool) acquire() (*pooledConn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, errStopping
	}
	for _, c := range p.conns {
		if c.limit == 0 || c.calls < c.limit {
			c.calls++
			return c, nil
		}
	}
	client, err := clientv3.New(p.config) // the configured endpoints decide about TLS
	if err != nil {
		return nil, err
	}
	client.SetEndpoints(p.endpoints...)
	c := &pooledConn{client: client, calls: 1}
	p.conns = append(p.conns, c)
	return c, nil
}

// hold counts a call as open until ctx ends, and then releases it.
func (p *pool) hold(ctx context.Context, c *pooledConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.open++
	context.AfterFunc(ctx, func() {
		p.mu.Lock()
		c.open--
		p.mu.Unlock()
		p.release(c)
	})
}

func (p *pool) markFull(c *pooledConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.limit = c.open
}

// release undoes acquire. If that leaves two connections idle, it closes the later one.
func (p *pool) release(c *pooledConn) {
	p.mu.Lock()
	c.calls--
	if c.calls == 0 {
		c.limit = 0
	}
	var idle []*pooledConn
	for _, o := range p.conns {
		if o.calls == 0 {
			idle = append(idle, o)
		}
	}
	if len(idle) < 2 {
		p.mu.Unlock()
		return
	}
	p.conns = slices.DeleteFunc(p.conns, func(o *pooledConn) bool { return o == idle[1] })
	p.mu.Unlock()
	_ = idle[1].client.Close() // it has no call that could fail
}

func (p *pool) setEndpoints(endpoints []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.endpoints = endpoints
	for _, c := range p.conns {
		c.client.SetEndpoints(endpoints...)
	}
}

func (p *pool) close() {
	p.mu.Lock()
	conns := p.conns
	p.conns, p.closed = nil, true
	p.mu.Unlock()
	for _, c := range conns {
		_ = c.client.Close() // the calls have ended
	}
}
