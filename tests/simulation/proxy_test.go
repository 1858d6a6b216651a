package simulation

import (
	"context"
	"slices"
	"time"
)

// startProxy runs the proxy if a client may need it. restart gives it the current voters as its endpoints. While there
// are faults, it also restarts now and then.
func (s *sim) startProxy(faulty context.Context) (restart func()) {
	if !slices.Contains(s.routes, throughProxy) {
		return func() {}
	}
	s.proxyHost = s.cluster.NewHost()
	s.locked(func() { s.clientHosts = append(s.clientHosts, s.proxyHost) })
	restarts := make(chan struct{})
	restart = func() {
		s.note("the proxy restarts")
		defer s.disturb()()
		restarts <- struct{}{}
	}
	go func() {
		for {
			ctx, stop := context.WithCancel(context.Background())
			go func() {
				<-restarts
				stop()
			}()
			s.serveProxy(ctx)
		}
	}()
	go func() {
		for d := s.dice("proxy"); sleep(faulty, scale(d, 20*time.Second, 10*time.Minute)); {
			restart()
		}
	}()
	return restart
}

func (s *sim) serveProxy(ctx context.Context) {
	var voters []*node
	s.locked(func() {
		voters = slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool { return n.joiner && !n.voter })
	})
	err := s.proxyHost.ServeProxy(ctx, machines(voters), "--dial-keepalive-time=10s", "--dial-keepalive-timeout=10s",
		"--endpoints-auto-sync-interval=5s")
	if err != nil {
		s.fail(troubleEnds, "the proxy exits: %v", err)
	}
}
