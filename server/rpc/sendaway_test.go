package rpc

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"sluice/runtime/workers/space"
	"sluice/tests/testkit/wait"
)

// behindOneAddress returns a client whose first connection reaches one server, and all later ones the other.
func behindOneAddress(t *testing.T, first, later *testServer) (*clientv3.Client, *atomic.Int64) {
	dials := new(atomic.Int64)
	dial := grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
		address := later.address
		if dials.Add(1) == 1 {
			address = first.address
		}
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	})
	c := noError(clientv3.New(clientv3.Config{
		Endpoints: []string{first.address}, Logger: zap.NewNop(), DialOptions: []grpc.DialOption{dial},
	}))(t)
	t.Cleanup(func() { _ = c.Close() })
	return c, dials
}

func TestGoClientWithOneAddressLeavesAMemberThatCannotServe(t *testing.T) {
	for _, cause := range []string{"fenced", "full", "unready", "removed", "no room for this write"} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			impaired, healthy := impairedServer(t, cause, true), newServer(t)
			impaired.m.refuse.Store(&space.ErrOutOfSpace)
			c, _ := behindOneAddress(t, impaired, healthy)
			before := healthy.m.proposed.Load()
			noError(c.Put(wait.Context(t), "k", "v"))(t)
			if n := healthy.m.proposed.Load() - before; n != 1 {
				t.Errorf("the healthy member got %d writes", n)
			}
		})
	}
}

func TestRefusedClientDoesNotReconnectInATightLoop(t *testing.T) {
	for othersServe, interval := range map[bool]time.Duration{true: 250 * time.Millisecond, false: 2 * time.Second} {
		s, start := impairedServer(t, "unready", othersServe), time.Now()
		c, dials := behindOneAddress(t, s, s)
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		_, err := c.Put(ctx, "k", "v") // repeated every 25 ms
		cancel()
		if err == nil {
			t.Fatal("the put was served")
		}
		if n, limit := dials.Load(), 1+int64(time.Since(start)/interval); n > limit {
			t.Errorf("others serve: %t: %d connections, want at most %d", othersServe, n, limit)
		}
		noError(pb.NewMaintenanceClient(c.ActiveConnection()).Status(wait.Context(t), &pb.StatusRequest{}))(t)
	}
}

func TestFullVolumeEndsStreamsAndFailsHealthUntilTheMemberCatchesUp(t *testing.T) {
	onBothTransports(t, func(t *testing.T, s *testServer) {
		health := healthpb.NewHealthClient(s.dial(t))
		awaitHealth := func(want healthpb.HealthCheckResponse_ServingStatus) {
			wait.Until(t, func(ctx context.Context) error {
				if r, err := health.Check(ctx, &healthpb.HealthCheckRequest{}); r.GetStatus() != want {
					return fmt.Errorf("health is %v (%v), want %v", r, err, want)
				}
				return nil
			})
		}
		for range 2 {
			w := openWatch(t, s, wait.Context(t))
			w.create(&pb.WatchCreateRequest{Key: []byte("k")})
			w.next()
			s.m.fillVolume()
			const want = "Unavailable: etcdserver: member is out of disk space sluice/OUT_OF_DISK_SPACE"
			if _, err := w.Recv(); refusalText(err) != want {
				t.Errorf("the watch ended with %v", err)
			}
			awaitHealth(healthpb.HealthCheckResponse_NOT_SERVING)
			s.m.testSpace.mu.Lock()
			s.m.ctx = nil
			s.m.testSpace.mu.Unlock()
			awaitHealth(healthpb.HealthCheckResponse_SERVING)
		}
	})
}
