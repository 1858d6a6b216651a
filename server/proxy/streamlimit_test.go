package proxy

import (
	"context"
	"fmt"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/metadata"

	"sluice/server/rpc"
	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/lockpb"
	"sluice/tests/testkit/wait"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestDistinctWatchesDoNotUseUpTheMembersStreams(t *testing.T) {
	const watches = 200
	_, address := startProxy(t, startMemberWith(t, rpc.Config{StreamsMax: watches / 2}), nil)
	c, w := connect(t, address), openWatch(t, address)
	for i := range watches {
		w.create(&pb.WatchCreateRequest{Key: fmt.Append(nil, i)})
	}
	for i := range int64(watches) {
		put(t, c, fmt.Sprint(i), "v")
		if id, _ := w.event(); id != i {
			t.Fatalf("an event for watcher %d, want %d", id, i)
		}
	}
}

func TestCallsThatDoNotEndBlockNoOtherCall(t *testing.T) {
	const streamsMax, users = 4, 10
	member := startMemberWith(t, rpc.Config{StreamsMax: streamsMax})
	p, address := startProxy(t, member, nil)
	c, direct, conn := connect(t, address), connect(t, member), dial(t, address)
	elections, locks := electionpb.NewElectionClient(conn), lockpb.NewLockClient(conn)
	_, err := elections.Campaign(patient(t), &electionpb.CampaignRequest{Name: []byte("election")})
	check(t, err)
	held, err := locks.Lock(patient(t), &lockpb.LockRequest{Name: []byte("lock")})
	check(t, err)

	var waiters sync.WaitGroup
	defer waiters.Wait()
	all, cancel := context.WithCancel(patient(t))
	defer cancel()
	var watches []*watchCall
	for user := range users {
		// Without authentication, the member ignores the token. The proxy still keeps the users apart.
		ctx := metadata.AppendToOutgoingContext(all, rpctypes.TokenFieldNameGRPC, fmt.Sprint("token.", user))
		lease, err := c.Grant(ctx, 1000)
		check(t, err)
		id := int64(lease.ID)
		renewals, err := pb.NewLeaseClient(conn).LeaseKeepAlive(ctx)
		check(t, err)
		check(t, renewals.Send(&pb.LeaseKeepAliveRequest{ID: id}))
		_, err = renewals.Recv()
		check(t, err)

		observe, err := elections.Observe(ctx, &electionpb.LeaderRequest{Name: []byte("election")})
		check(t, err)
		_, err = observe.Recv()
		check(t, err)

		stream, err := pb.NewWatchClient(conn).Watch(ctx)
		check(t, err)
		watches = append(watches, &watchCall{t: t, Watch_WatchClient: stream})
		watches[user].create(&pb.WatchCreateRequest{Key: fmt.Append(nil, user)})

		waiters.Go(func() { _, _ = locks.Lock(ctx, &lockpb.LockRequest{Name: []byte("lock"), Lease: id}) })
		waiters.Go(func() {
			_, _ = elections.Campaign(ctx, &electionpb.CampaignRequest{Name: []byte("election"), Lease: id})
		})
		for _, name := range []string{"lock", "election"} {
			wait.For(t, "the waiter's key", func() bool {
				r, err := direct.Get(ctx, fmt.Sprintf("%s/%x", name, id), clientv3.WithPrefix())
				return err == nil && r.Count == 1
			})
		}
	}
	for user, w := range watches {
		put(t, c, fmt.Sprint(user), "v")
		w.event()
	}
	_, err = locks.Unlock(all, &lockpb.UnlockRequest{Key: held.Key})
	check(t, err)

	cancel()
	for _, pool := range []*pool{p.lasting, p.renewals} {
		wait.For(t, "the end of all idle connections but one", func() bool {
			pool.mu.Lock()
			defer pool.mu.Unlock()
			return len(pool.conns) == 1
		})
	}
}
