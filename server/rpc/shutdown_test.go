//go:build integration || long

package rpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"sluice/server/conn/drain"
	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/lockpb"
	"sluice/tests/testkit/wait"
)

// pastDisconnect is longer than a shutdown waits before it closes connections that have only open-ended calls.
const pastDisconnect = 2 * drain.GoAwayWait

// shutDown starts a shutdown whose grace lasts until the test ends. await fails the test if the shutdown needs that.
func shutDown(t *testing.T, s *testServer) (await func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.Shutdown(t.Context())
	}()
	return func() {
		t.Helper()
		select {
		case <-done:
		case <-time.After(patience):
			t.Fatal("the shutdown waits for the end of its grace")
		}
	}
}

func awaitKeys(t *testing.T, conn *grpc.ClientConn, want int64) {
	t.Helper()
	all := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, CountOnly: true}
	wait.For(t, fmt.Sprint(want, " keys"), func() bool {
		return noError(pb.NewKVClient(conn).Range(within(t), all))(t).Count == want
	})
}

func TestShutdownClosesTheConnectionOfOpenEndedCalls(t *testing.T) {
	onEveryConnection(t, func(t *testing.T, s *testServer, conn *grpc.ClientConn) {
		ctx, name, other := t.Context(), []byte("name"), serveMember(t, s.m).dial(t)
		for id := range int64(3) {
			noError(pb.NewLeaseClient(other).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: id + 1, TTL: 600}))(t)
		}
		noError(lockpb.NewLockClient(other).Lock(ctx, &lockpb.LockRequest{Name: name, Lease: 1}))(t)
		elections, ended := electionpb.NewElectionClient(conn), make(chan error, 6)
		go func() {
			_, err := lockpb.NewLockClient(conn).Lock(ctx, &lockpb.LockRequest{Name: name, Lease: 2})
			ended <- err
		}()
		go func() {
			_, err := elections.Campaign(ctx, &electionpb.CampaignRequest{Name: name, Lease: 3})
			ended <- err
		}()
		awaitKeys(t, other, 3)
		alive := noError(pb.NewLeaseClient(conn).LeaseKeepAlive(ctx))(t)
		noError(0, alive.Send(&pb.LeaseKeepAliveRequest{ID: 1}))(t)
		noError(alive.Recv())(t)
		observe := noError(elections.Observe(ctx, &electionpb.LeaderRequest{Name: name}))(t)
		noError(observe.Recv())(t)
		health := noError(healthpb.NewHealthClient(conn).Watch(ctx, &healthpb.HealthCheckRequest{}))(t)
		noError(health.Recv())(t)
		watch := watchOn(ctx, t, conn, []byte("a"))

		shutDown(t, s)()
		ended <- alive.RecvMsg(new(pb.LeaseKeepAliveResponse))
		ended <- observe.RecvMsg(new(electionpb.LeaderResponse))
		ended <- health.RecvMsg(new(healthpb.HealthCheckResponse))
		ended <- watch.RecvMsg(new(pb.WatchResponse))
		for range cap(ended) {
			err := <-ended
			if status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), "error reading from server") {
				t.Errorf("a call ended with %v, want a closed connection", err)
			}
		}
		awaitKeys(t, other, 1) // the waiters have left the queue
	})
}

func TestShutdownDoesNotWaitForAWatcherThatNeverReads(t *testing.T) {
	onEveryConnection(t, func(t *testing.T, s *testServer, conn *grpc.ClientConn) {
		watchOn(t.Context(), t, conn, []byte("a"))
		kv := serveMember(t, s.m).kv(t)
		for range 20 { // more than the largest flow control window
			noError(kv.Put(within(t), &pb.PutRequest{Key: []byte("a"), Value: make([]byte, 1<<20)}))(t)
		}
		shutDown(t, s)()
	})
}

func TestShutdownLetsASlowReaderFinishBesideAWatch(t *testing.T) {
	onEveryConnection(t, func(t *testing.T, s *testServer, conn *grpc.ClientConn) {
		const keys = 30
		fill(t, serveMember(t, s.m), keys)
		watch := watchOn(t.Context(), t, conn, []byte("a"))
		all := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}
		stream := noError(pb.NewKVClient(conn).RangeStream(within(t), all))(t)
		noError(stream.Header())(t)

		await := shutDown(t, s)
		time.Sleep(pastDisconnect)
		received := 0
		for {
			r, err := stream.Recv()
			if errors.Is(err, io.EOF) {
				break
			}
			received += len(noError(r, err)(t).GetRangeResponse().GetKvs())
		}
		if received != keys {
			t.Errorf("received %d keys, want %d", received, keys)
		}
		await()
		_, err := watch.Recv()
		if status.Code(err) != codes.Unavailable {
			t.Errorf("the watch ended with %v", err)
		}
	})
}

func TestShutdownFailsNoCallThatRacesWithGoAway(t *testing.T) {
	onEveryConnection(t, func(t *testing.T, s *testServer, conn *grpc.ClientConn) {
		const writers = 8
		watchOn(t.Context(), t, conn, []byte("a"))
		ctx, cancel := context.WithCancel(t.Context())
		var writing sync.WaitGroup
		for i := range writers {
			writing.Go(func() {
				var err error
				put := &pb.PutRequest{Key: fmt.Append(nil, i)}
				for err == nil { // like etcd's client, it waits for a new connection
					_, err = pb.NewKVClient(conn).Put(ctx, put, grpc.WaitForReady(true))
				}
				if status.Code(err) != codes.Canceled {
					t.Errorf("a put failed: %v", err)
				}
			})
		}
		defer writing.Wait()
		defer cancel()
		awaitKeys(t, conn, writers)
		shutDown(t, s)()
	})
}

func TestShutdownLetsALockThatNobodyHoldsFinish(t *testing.T) {
	onEveryConnection(t, func(t *testing.T, s *testServer, conn *grpc.ClientConn) {
		noError(pb.NewLeaseClient(conn).LeaseGrant(t.Context(), &pb.LeaseGrantRequest{ID: 1, TTL: 600}))(t)
		proposing := make(chan struct{})
		s.m.proposing.Store(new(sync.OnceFunc(func() {
			close(proposing)
			time.Sleep(800 * time.Millisecond) // longer than the stop serves open-ended calls
		})))
		ended := make(chan error, 1)
		go func() {
			_, err := lockpb.NewLockClient(conn).Lock(t.Context(), &lockpb.LockRequest{Name: []byte("n"), Lease: 1})
			ended <- err
		}()
		<-proposing
		shutDown(t, s)()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}
