package trial

import (
	"context"
	"errors"
	"math/rand/v2"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"sluice/bench/load/loop"
	"sluice/bench/process"
	"sluice/internal/sleep"
	"sluice/tests/outage/internal/schedule"
	"sluice/tests/outage/internal/verdict"
)

const (
	crowdTTL         = 10 * time.Second
	crowdConnections = 40
	leaderFrozen     = 3 * time.Second
)

// changeLeaderUnderLeases keeps count leases alive through m2 and m3, and freezes the leader several times. A new
// leader extends all leases, so each change is followed by enough time for them to expire.
func (t *trial) changeLeaderUnderLeases(ctx context.Context, f *fault, count, changes int) error {
	renewing, cancel := context.WithCancel(ctx)
	var failure error
	f.lift = func() error { // called after the work has ended
		defer cancel()
		return errors.Join(failure, t.countLeases(ctx, count))
	}
	if err := t.startLeases(renewing, count, f.Fault == schedule.LeaseQueries); err != nil {
		return err
	}
	sleep.For(ctx, crowdTTL/3)
	t.work.Go(func() {
		for i := 0; i < changes && failure == nil; i++ {
			failure = t.freezeLeader(ctx)
			sleep.For(ctx, crowdTTL+2*time.Second)
		}
	})
	return nil
}

func (t *trial) freezeLeader(ctx context.Context) error {
	var m *member
	if !await(ctx, t.recoveryTimeout, func() bool { m = t.leader(ctx); return m != nil }) {
		return process.ErrNoLeader
	}
	t.log("freezing " + m.Name)
	err := m.signal(syscall.SIGSTOP)
	sleep.For(ctx, leaderFrozen)
	return errors.Join(err, m.signal(syscall.SIGCONT))
}

// startLeases grants the leases with the IDs 1 to count. Their renewals come in waves, as after a mass restart.
func (t *trial) startLeases(ctx context.Context, count int, queried bool) (err error) {
	followers := t.members[1:voters]
	clients := make([]*clientv3.Client, crowdConnections)
	for i := range clients {
		if clients[i], err = t.connect(followers[i%len(followers)].Client); err != nil {
			return err
		}
	}
	queries := []*probe{t.newProbe("lease query", followers[0], false), t.newProbe("lease query", followers[1], false)}
	return loop.Parallel(ctx, 256, count, func(granting context.Context, i int) error {
		leases, id := pb.NewLeaseClient(clients[i%len(clients)].ActiveConnection()), int64(i+1)
		grant := &pb.LeaseGrantRequest{ID: id, TTL: int64(crowdTTL.Seconds())}
		if _, err := leases.LeaseGrant(granting, grant); err != nil {
			return err
		}
		t.background.Go(func() {
			for wait := crowdTTL / 3; sleep.For(ctx, wait); wait = 500 * time.Millisecond {
				keepAlive(ctx, leases, id)
			}
		})
		t.background.Go(func() {
			for wait := rand.N(crowdTTL / 3); queried && sleep.For(ctx, wait); wait = crowdTTL / 3 {
				t.request(ctx, queries[i%len(queries)], heavyTimeout, func(ctx context.Context) error {
					_, err := leases.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: id})
					return err
				})
			}
		})
		return nil
	})
}

// keepAlive renews a lease at the pace of etcd's client, on a stream of its own, until the stream fails.
func keepAlive(ctx context.Context, leases pb.LeaseClient, id int64) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := leases.LeaseKeepAlive(ctx, grpc.WaitForReady(true))
	for err == nil && stream.Send(&pb.LeaseKeepAliveRequest{ID: id}) == nil {
		if _, err = stream.Recv(); err == nil {
			sleep.For(ctx, crowdTTL/3)
		}
	}
}

// countLeases records how many of the leases of startLeases still exist.
func (t *trial) countLeases(ctx context.Context, count int) error {
	return retry(ctx, setupMax, func(ctx context.Context) error {
		list, err := t.members[voters-1].client.Leases(ctx)
		if err != nil {
			return err
		}
		alive := 0
		for _, lease := range list.Leases {
			if lease.ID != t.lease {
				alive++
			}
		}
		t.leases = verdict.Tally{OK: alive, Failed: count - alive}
		return nil
	})
}
