package transport

import (
	"context"
	"net/http"
	"slices"
	"sync"

	"google.golang.org/grpc"

	"sluice/internal/sleep"
	"sluice/server/h2"
	"sluice/server/internal/drain"
)

// Shutdown stops accepting, sends GOAWAY and waits for in-flight calls until ctx is done. It serves open-ended calls,
// such as watches, only for as long as it waits for others, and then closes their connections.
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
	during(ctx, func() { remote.stopGracefully(ctx) }, func(ctx context.Context) { s.disconnectRemote(ctx, remote) })
	during(ctx, s.local.GracefulStop, s.disconnectLocal) // last, because JSON requests in flight still call it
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

// during runs helper for as long as graceful runs.
func during(ctx context.Context, graceful func(), helper func(context.Context)) {
	ctx, cancel := context.WithCancel(ctx)
	var helping sync.WaitGroup
	helping.Go(func() { helper(ctx) })
	graceful()
	cancel()
	helping.Wait()
}

// stopGracefully returns when all connections have ended.
func (r remoteServers) stopGracefully(ctx context.Context) {
	var stopping sync.WaitGroup
	for _, h := range r.http {
		stopping.Go(func() { drain.ShutdownHTTP(ctx, h) })
	}
	for _, g := range r.grpc {
		stopping.Go(g.GracefulStop)
	}
	for _, g := range r.native {
		stopping.Go(g.GracefulStop)
	}
	stopping.Wait()
}

// disconnectRemote closes the network connections once only open-ended calls are left on them.
func (s *Server) disconnectRemote(ctx context.Context, r remoteServers) {
	linger := drain.Linger
	if !s.cfg.Native {
		linger = drain.GoAwayWait
	}
	sleep.For(ctx, linger)
	drain.Until(ctx, func() bool { return !slices.ContainsFunc(r.native, (*h2.Server).Busy) })
	s.remoteCalls.Wait(ctx)
	s.requests.Wait(ctx)
	s.Work.WaitSteps(ctx)
	if !sleep.For(ctx, drain.FlushWait) {
		return
	}
	s.requests.Disconnect()
	for _, g := range r.native {
		g.Disconnect()
	}
	for _, g := range r.grpc {
		s.remoteCalls.Disconnect(g.Stop)
	}
}

// disconnectLocal does the same for websockets and the clients of an embedded member.
func (s *Server) disconnectLocal(ctx context.Context) {
	sleep.For(ctx, drain.FlushWait) // for the calls that were sent before GOAWAY
	s.localCalls.Wait(ctx)
	s.Work.WaitSteps(ctx)
	if sleep.For(ctx, drain.FlushWait) {
		s.localCalls.Disconnect(s.local.Stop)
	}
}
