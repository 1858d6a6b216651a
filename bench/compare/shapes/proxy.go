package shapes

import (
	"context"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/bench/load/loop"
)

func proxyShapes() []shape {
	return []shape{
		constant("proxy-watchers", "create N watchers of a key each", 500, proxied(distinctWatchers)),
		constant("proxy-fan-out", "deliver an event to one of N watchers of a key", 100, proxied(fanOut)),
		constant("proxy-resume", "deliver an old event to one of N resuming watchers", 20, proxied(resumeTogether)),
		constant("proxy-paused", "put 10 KB for a client with N watchers that does not read", 10, proxied(pausedClient)),
	}
}

// proxied runs a load through the server's own gRPC proxy.
func proxied(run func(context.Context, *session, int) error) func(context.Context, *session, int) error {
	return func(ctx context.Context, s *session, n int) (err error) {
		s.proxy, err = s.member.GRPCProxy()
		if err == nil {
			err = s.proxy.Start(ctx)
		}
		if err != nil {
			return err
		}
		client, err := s.proxy.Connect()
		if err != nil {
			return err
		}
		s.Client = client // the cluster closes the member's client
		return run(ctx, s, n)
	}
}

func distinctWatchers(ctx context.Context, s *session, n int) error {
	return s.measure(ctx, func() (int, error) {
		_, err := s.watchers(ctx, n, func(i int) *pb.WatchCreateRequest { return watchKey(key(i), 0) })
		return n, err
	})
}

// resumeTogether is what a proxy meets after its restart: watchers of one prefix return with different revisions.
func resumeTogether(ctx context.Context, s *session, n int) error {
	changes := n + scaled(500, s.factor)
	err := loop.Parallel(ctx, clients, changes, s.put(key))
	if err != nil {
		return err
	}
	events := n*changes - n*(n-1)/2
	return s.catchUp(ctx, n, events, func(i int) *pb.WatchCreateRequest {
		return watchPrefix(prefix, int64(firstRevision+i))
	})
}

// pausedClient is about memory. etcd's proxy ends the client's stream, and Sluice's waits for it.
func pausedClient(ctx context.Context, s *session, n int) error {
	_, err := s.watchers(ctx, n, func(int) *pb.WatchCreateRequest { return watchPrefix(prefix, 0) })
	if err != nil {
		return err
	}
	value := strings.Repeat("v", 10_000)
	return s.measureAll(ctx, scaled(2000, s.factor), func(ctx context.Context, i int) error {
		_, err := s.Put(ctx, key(i), value)
		return err
	})
}
