package transport

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"sluice/server/conn/drain"
	"sluice/server/h2"
)

// Shutdown stops accepting, sends GOAWAY and waits for in-flight calls until ctx is done. It serves open-ended calls,
// such as watches, only for as long as it waits for others, and then closes their connections. It
// returns when the clients have received all that was written, or have stopped reading.
func (s *Server) Shutdown(ctx context.Context) {
	s.mu.Lock()
	b := s.backends
	s.shutDown = b == nil
	s.mu.Unlock()
	if b == nil {
		s.local.Stop()
		if s.plain != nil {
			s.plain.Stop()
		}
		return
	}
	b.closeEndpoints()
	defer context.AfterFunc(ctx, func() { s.stop(b) })()
	remote := remoteServers{
		http: present(b.http, b.https), grpc: present(s.plain, b.tls), native: present(b.native, b.nativeTLS),
	}
	release := s.sockets.BeginStop(ctx)
	var stopping sync.WaitGroup
	start := time.Now()
	remote.stopGracefully(ctx, &stopping)
	remoteBusy := func() bool {
		return slices.ContainsFunc(remote.native, (*h2.Server).Busy) || s.remoteCalls.Busy(start, &s.sockets)
	}
	drain.Settle(ctx, s.sockets.Any, remoteBusy, s.requests.Wait, s.Work.WaitSteps)

	localStart := time.Now()
	stopping.Go(s.local.GracefulStop) // only now, because JSON requests in flight still call it
	busy := func() bool { return s.localCalls.Busy(localStart, &s.sockets) || remoteBusy() }
	drain.Settle(ctx, s.localCalls.Any, busy, s.Work.WaitSteps)

	s.local.Stop() // JSON streams and websockets end with its error
	s.requests.Disconnect()
	remote.disconnect(&stopping)
	release()
	stopping.Wait()
	s.stop(b)
	s.Work.WaitHandlers(ctx)
}

// remoteServers are the servers of the network connections.
type remoteServers struct {
	http   []*http.Server
	grpc   []*grpc.Server
	native []*h2.Server
}

func present[S comparable](servers ...S) []S {
	var none S
	return slices.DeleteFunc(servers, func(s S) bool { return s == none })
}

// stopGracefully starts the graceful stops, which return when all connections have ended.
func (r remoteServers) stopGracefully(ctx context.Context, stopping *sync.WaitGroup) {
	for _, h := range r.http {
		stopping.Go(func() { drain.ShutdownHTTP(ctx, h) })
	}
	for _, g := range r.grpc {
		stopping.Go(g.GracefulStop)
	}
	for _, g := range r.native {
		stopping.Go(g.GracefulStop)
	}
}

// disconnect ends the open-ended gRPC calls with their connections.
func (r remoteServers) disconnect(stopping *sync.WaitGroup) {
	for _, g := range r.native {
		g.Disconnect()
	}
	for _, g := range r.grpc {
		stopping.Go(g.Stop) // closing TLS writes, and may wait
	}
}
