//go:build integration || long

package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/server/rpc/electionpb"
	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

// queueScene is a cluster in which a follower will fail. It has the leases 1 and 2, and a queue named after each
// service.
type queueScene struct {
	t                    *testing.T
	c                    *process.Cluster
	leader, follower     *process.Daemon
	atLeader, atFollower route
	client               *clientv3.Client // of the leader
}

func newQueueScene(t *testing.T, flags ...string) *queueScene {
	s := &queueScene{t: t, c: cluster(t, true, programs(t, kinds()...), flags...)}
	testkit.NameLinks(t, s.c)
	wait.Until(t, func(ctx context.Context) (err error) {
		s.leader, err = s.c.Leader(ctx)
		return err
	})
	s.follower = s.c.Members[(slices.Index(s.c.Members, s.leader)+1)%len(s.c.Members)]
	s.atLeader, s.atFollower = grpcRoute(t, "gRPC", s.leader), grpcRoute(t, "gRPC", s.follower)
	s.client = testkit.Connect(t, s.leader)
	for id := range int64(2) {
		request := &pb.LeaseGrantRequest{ID: id + 1, TTL: lastingTTL}
		_, err := pb.NewLeaseClient(s.client.ActiveConnection()).LeaseGrant(wait.Context(t), request)
		testkit.Check(t, err)
	}
	return s
}

// acquireAll takes each queue on a route.
func (s *queueScene) acquireAll(r route, lease int64) (held []*electionpb.LeaderKey) {
	s.t.Helper()
	for _, service := range queueServices {
		key, err := service.acquire(wait.Context(s.t), r, service.name, lease)
		testkit.Check(s.t, err)
		held = append(held, key)
	}
	return held
}

func (s *queueScene) releaseAll(held []*electionpb.LeaderKey) {
	s.t.Helper()
	for i, service := range queueServices {
		testkit.Check(s.t, service.release(wait.Context(s.t), s.atLeader, held[i]))
	}
}

// queued fails unless the lease has a key in each queue.
func queued(ctx context.Context, client *clientv3.Client, lease int64) (err error) {
	for _, service := range queueServices {
		key := fmt.Sprintf("%s/%x", service.name, lease)
		r, failure := client.Get(ctx, key, clientv3.WithRange(key+".")) // with or without a suffix
		if failure == nil && r.Count == 0 {
			failure = fmt.Errorf("%s is missing", key)
		}
		err = errors.Join(err, failure)
	}
	return err
}

// drainFollower returns once all that the follower has to propose is committed. Its write follows the proposals that
// are already on the link, and its stop waits for its handlers.
func (s *queueScene) drainFollower() {
	client := testkit.Connect(s.t, s.follower)
	wait.Until(s.t, func(ctx context.Context) error {
		_, err := client.Put(ctx, "other", "")
		return err
	})
	testkit.Check(s.t, s.follower.Stop())
}

// freezeNow returns once d has stopped. Its threads can run on for a while after the signal is sent.
func freezeNow(t *testing.T, d *process.Daemon) {
	testkit.Check(t, d.Signal(syscall.SIGSTOP))
	var status syscall.WaitStatus
	wait.Until(t, func(context.Context) error {
		_, err := syscall.Wait4(d.PID(), &status, syscall.WUNTRACED, nil)
		return err
	})
	if !status.Stopped() {
		t.Fatalf("%s has ended: %v", d.Name, status)
	}
}

func TestReleaseThatWasGivenUpSparesTheNextHold(t *testing.T) {
	t.Parallel()
	s := newQueueScene(t)
	held := s.acquireAll(s.atFollower, 1)
	s.c.Links.Hold(s.follower.Name, s.leader.Name)
	for i, service := range queueServices {
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		if service.release(ctx, s.atFollower, held[i]) == nil {
			t.Fatal("a member that is cut off released a lock")
		}
		cancel()
	}
	s.acquireAll(s.atLeader, 1)
	s.c.Links.Heal()
	s.drainFollower()
	testkit.Check(t, queued(wait.Context(t), s.client, 1))
}

// A process that wakes up finds the releases in its sockets, and their cancellations behind much other input.
func TestReleaseThatWasGivenUpOnAFrozenProxySparesTheNextHold(t *testing.T) {
	t.Parallel()
	s := newQueueScene(t)
	proxy, err := s.leader.GRPCProxy()
	testkit.Check(t, err)
	testkit.Start(t, proxy)
	atProxy := grpcRoute(t, "proxy", proxy)
	for range 10 {
		held := s.acquireAll(atProxy, 1)
		freezeNow(t, proxy)
		ctx, hangUp := context.WithCancel(t.Context())
		var calls sync.WaitGroup
		for i, service := range queueServices {
			calls.Go(func() { _ = service.release(ctx, atProxy, held[i]) })
		}
		time.Sleep(20 * time.Millisecond) // only the test's power depends on the order of the calls
		for range 1000 {
			calls.Go(func() { _ = atProxy.call(ctx, pb.KV_Range_FullMethodName, &pb.RangeRequest{}, new(pb.RangeResponse)) })
		}
		time.Sleep(100 * time.Millisecond)
		hangUp()
		calls.Wait()
		s.releaseAll(held)
		s.acquireAll(s.atLeader, 1)
		testkit.Check(t, proxy.Signal(syscall.SIGCONT))
		put := &pb.PutRequest{Key: []byte("other")} // follows the releases
		testkit.Check(t, atProxy.call(wait.Context(t), pb.KV_Put_FullMethodName, put, new(pb.PutResponse)))
		testkit.Check(t, queued(wait.Context(t), s.client, 1))
	}
}

func TestObserverHearsOfTheNewLeaderAfterASnapshot(t *testing.T) {
	t.Parallel()
	s := newQueueScene(t, "--snapshot-count=50", "--snapshot-catchup-entries=10")
	ctx, held := wait.Context(t), s.acquireAll(s.atLeader, 1)
	elections := electionpb.NewElectionClient(testkit.Connect(t, s.follower).ActiveConnection())
	leaders, err := elections.Observe(ctx, &electionpb.LeaderRequest{Name: []byte("Campaign")})
	testkit.Check(t, err)
	_, err = leaders.Recv()
	testkit.Check(t, err)

	s.c.Links.Isolate(s.follower.Name)
	s.releaseAll(held)
	s.acquireAll(s.atLeader, 2)
	var last *clientv3.PutResponse
	for range 300 {
		last, err = s.client.Put(ctx, "other", "")
		testkit.Check(t, err)
	}
	_, err = s.client.Compact(ctx, last.Header.Revision, clientv3.WithCompactPhysical())
	testkit.Check(t, err)
	s.c.Links.Break()
	s.c.Links.Heal()

	r, err := leaders.Recv()
	if err != nil || r.Kv.Lease != 2 {
		t.Errorf("the observer got %v, %v; want the leader with lease 2", r, err)
	}
}
