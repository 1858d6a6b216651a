// Package gateway is the verb "gateway" of the daemon's program: it forwards TCP connections to the endpoints of an
// etcd cluster, without a look at what they carry, so that clients need one address on their own machine.
//
// Connections go to the endpoints in rotation, skipping any that does not respond. When none responds, a connection
// is closed, and the client tries again. Endpoints that failed are tried again every --retry-delay, and by
// connections that find no other.
//
// Rule: contract/operations.md section 1.8.
package gateway

import (
	"context"
	"io"
	"net"
	"sync"
	"time"

	"go.uber.org/zap"

	"sluice/server/conn/transport"
)

// dialMax is how long an endpoint may take to accept a connection.
const dialMax = 5 * time.Second

// gateway forwards the connections of a listener.
type gateway struct {
	listener  net.Listener
	endpoints endpoints
	retry     time.Duration
	log       *zap.Logger
	running   sync.WaitGroup
}

func newGateway(l net.Listener, list []*endpoint, retry time.Duration, log *zap.Logger) *gateway {
	return &gateway{listener: l, endpoints: endpoints{list: list}, retry: retry, log: log}
}

// run forwards until ctx ends or the listener fails, and returns when all connections are closed.
func (g *gateway) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer g.running.Wait()
	defer cancel()
	context.AfterFunc(ctx, func() { g.listener.Close() })
	g.running.Go(func() { g.revive(ctx) })
	err := transport.AcceptAll(g.listener, func(c net.Conn) { g.running.Go(func() { g.forward(ctx, c) }) })
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// forward connects client to an endpoint and carries bytes both ways until both sides have ended.
func (g *gateway) forward(ctx context.Context, client net.Conn) {
	defer client.Close()
	server := g.connect(ctx)
	if server == nil {
		return
	}
	defer server.Close()
	stop := context.AfterFunc(ctx, func() {
		client.Close()
		server.Close()
	})
	defer stop()
	var up sync.WaitGroup
	up.Go(func() { carry(server, client) })
	carry(client, server)
	up.Wait()
}

// connect tries the endpoints in turn. It returns nil if none answers.
func (g *gateway) connect(ctx context.Context) net.Conn {
	for _, p := range g.endpoints.order() {
		c, err := dial(ctx, p.address)
		if err == nil {
			if g.endpoints.connected(p) {
				g.log.Info("activated", zap.String("address", p.address))
			}
			return c
		}
		if ctx.Err() != nil {
			return nil
		}
		if g.endpoints.fail(p) {
			g.log.Warn("deactivated endpoint",
				zap.String("address", p.address), zap.Duration("interval", g.retry), zap.Error(err))
		}
	}
	return nil
}

func dial(ctx context.Context, address string) (net.Conn, error) {
	d := net.Dialer{Timeout: dialMax}
	return d.DialContext(ctx, "tcp", address)
}

// carry copies what from sends, then ends that direction. If to has gone, it discards the rest instead of closing from,
// which may still be receiving the last responses of a member that has stopped.
func carry(to, from net.Conn) {
	_, err := io.Copy(to, from)
	if half, ok := to.(*net.TCPConn); ok {
		_ = half.CloseWrite() // it may be closed already
	}
	if err != nil {
		_, _ = io.Copy(io.Discard, from) // returns at once if from is the broken side
	}
}

// revive tries the endpoints that failed, so that no client has to.
func (g *gateway) revive(ctx context.Context) {
	ticker := time.NewTicker(g.retry)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		for _, p := range g.endpoints.failures() {
			c, err := dial(ctx, p.address)
			if err != nil {
				g.log.Debug("endpoint stays inactive", zap.String("address", p.address), zap.Error(err))
				continue
			}
			c.Close()
			g.endpoints.revive(p)
			g.log.Info("activated", zap.String("address", p.address))
		}
	}
}
