package shapes

import (
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"sluice/bench/launch"
	"sluice/bench/load/loop"
	"sluice/internal/sleep"
)

func connectionShapes() []shape {
	return []shape{
		constant("connections-open", "open N connections and get a key on each", 100, openConnections),
		constant("connections-busy", "get a key on one of N connections", 100, busyConnections),
		constant("connections-idle", "idle for a second, with N connections open", 100, idleConnections),
	}
}

// connections are N clients of one member. Each connects on first use.
type connections []*grpc.ClientConn

// withConnections calls use with n connections, and closes them afterwards.
func (s *session) withConnections(n int, use func(connections) error) error {
	var all connections
	for range n {
		conn, err := grpc.NewClient("passthrough:///"+launch.Address(s.member),
			grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			return err
		}
		defer func() { _ = conn.Close() }() // all calls have returned
		all = append(all, conn)
	}
	return use(all)
}

func (c connections) get(ctx context.Context, i int) error {
	_, err := pb.NewKVClient(c[i%len(c)]).Range(ctx, &pb.RangeRequest{Key: []byte(key(0))})
	return err
}

func openConnections(ctx context.Context, s *session, n int) error {
	return s.withConnections(n, func(c connections) error { return s.measureAll(ctx, n, c.get) })
}

func idleConnections(ctx context.Context, s *session, n int) error {
	const seconds = 5
	return s.withConnections(n, func(c connections) error {
		err := loop.Parallel(ctx, clients, n, c.get)
		if err != nil {
			return err
		}
		return s.measure(ctx, func() (int, error) { return seconds, sleep.OrError(ctx, seconds*time.Second) })
	})
}

func busyConnections(ctx context.Context, s *session, n int) error {
	return s.withConnections(n, func(c connections) error {
		if err := loop.Parallel(ctx, clients, n, c.get); err != nil {
			return err
		}
		return s.repeat(ctx, clients, c.get)
	})
}
