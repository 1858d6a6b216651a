package operations

import (
	"context"
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

const checkpointedTTL = 30 // seconds

func secondsLeft(t *testing.T, client *clientv3.Client, id clientv3.LeaseID) (left int64) {
	t.Helper()
	eventually(t, func(ctx context.Context) error {
		got, err := client.TimeToLive(ctx, id)
		if err == nil {
			left = got.TTL
		}
		return err
	})
	return left
}

// agedLease returns a lease that has lost several checkpoint intervals of its TTL.
func agedLease(t *testing.T, client *clientv3.Client) clientv3.LeaseID {
	t.Helper()
	lease, err := client.Grant(bounded(t), checkpointedTTL)
	check(t, err)
	eventually(t, func(context.Context) error {
		if left := secondsLeft(t, client, lease.ID); left > checkpointedTTL-9 {
			return fmt.Errorf("%d s are left", left)
		}
		return nil
	})
	return lease.ID
}

// renewLease returns a function that requires the lease to last for its TTL from this renewal.
func renewLease(t *testing.T, client *clientv3.Client, id clientv3.LeaseID) (wantWholeTTL func(when string)) {
	t.Helper()
	var sent time.Time
	eventually(t, func(ctx context.Context) error {
		sent = time.Now()
		return errOf(client.KeepAliveOnce(ctx, id))
	})
	return func(when string) {
		t.Helper()
		if left := secondsLeft(t, client, id); float64(left+1)+time.Since(sent).Seconds() < checkpointedTTL {
			t.Fatalf("%s: %d s are left, %v after a renewal", when, left, time.Since(sent))
		}
	}
}

func forEachRollback(t *testing.T, test func(t *testing.T, older string)) {
	for name, older := range map[string]string{
		"etcd": need.Oracle(t).Etcd, "release": need.LatestRelease(t),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, older)
		})
	}
}

func TestCheckpointShortensNoLeaseThatAnOlderLeaderRenews(t *testing.T) {
	t.Parallel()
	forEachRollback(t, func(t *testing.T, older string) {
		program := testkit.Sluice(t)
		c := startCluster(t, program, program, program)
		makeLeader(t, "", c, c.Members[0])
		client := connect(t, "", c.Members...)
		id := agedLease(t, client)
		makeLeader(t, "", c, c.Members[1])
		if left := secondsLeft(t, client, id); left >= checkpointedTTL-2 {
			t.Fatalf("the lease had no checkpoint: %d s are left after an election", left)
		}

		c.Members[2].Kill()
		startAs(t, c.Members[2], older)
		makeLeader(t, "", c, c.Members[2])
		wantWholeTTL := renewLease(t, client, id)
		wantWholeTTL("under the older leader")
		for _, d := range c.Members[:2] {
			makeLeader(t, "", c, d)
			wantWholeTTL("under " + d.Name)
		}
	})
}

func TestCheckpointShortensNoLeaseAfterACrashAndARollback(t *testing.T) {
	t.Parallel()
	forEachRollback(t, func(t *testing.T, older string) {
		d := testkit.StartMember(t)
		client := connect(t, "", d)
		id := agedLease(t, client)
		d.Kill()
		startAs(t, d, older)
		wantWholeTTL := renewLease(t, client, id)
		wantWholeTTL("after the rollback")
		for range 2 {
			d.Kill()
			startAs(t, d, testkit.Sluice(t))
			wantWholeTTL("after the upgrade")
		}
	})
}

func TestOnlyTheDefaultCheckpointsALeaseOfThirtySeconds(t *testing.T) {
	t.Parallel()
	for _, gate := range []string{"", "LeaseCheckpoint=true", "LeaseCheckpoint=false"} {
		t.Run(gate, func(t *testing.T) {
			t.Parallel()
			d := testkit.StartMember(t, "--feature-gates="+gate)
			client := connect(t, "", d)
			id := agedLease(t, client)
			d.Kill()
			began := time.Now()
			testkit.Start(t, d)
			left := secondsLeft(t, client, id)
			if gate == "" && left >= checkpointedTTL-2 ||
				gate != "" && float64(left+1)+time.Since(began).Seconds() < checkpointedTTL {
				t.Errorf("%d s are left after a restart", left)
			}
		})
	}
}

// With one commit for each, the last renewals on a stream could come too late.
func TestRenewalsOfCheckpointedLeasesShareTheirCommits(t *testing.T) {
	t.Parallel()
	const leases = 2000
	program := testkit.Sluice(t)
	c := startCluster(t, program, program, program)
	makeLeader(t, "", c, c.Members[0])
	for n, d := range c.Members[:2] {
		client, ctx := connect(t, "", d), bounded(t)
		service := pb.NewLeaseClient(client.ActiveConnection())
		var group errgroup.Group
		group.SetLimit(100)
		for i := range leases {
			group.Go(func() error {
				return errOf(service.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: int64(n*leases + i + 1), TTL: checkpointedTTL}))
			})
		}
		check(t, group.Wait())
		agedLease(t, client)
		before, err := client.Status(ctx, d.Client)
		check(t, err)
		stream, err := service.LeaseKeepAlive(ctx)
		check(t, err)
		for i := range leases {
			check(t, stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(n*leases + i + 1)}))
		}
		for range leases {
			got, err := stream.Recv()
			if err != nil || got.TTL != checkpointedTTL {
				t.Fatalf("a renewal through %s got %v, %v", d.Name, got, err)
			}
		}
		after, err := client.Status(ctx, d.Client)
		check(t, err)
		entries := after.RaftIndex - before.RaftIndex
		t.Logf("%d entries for %d renewals through %s", entries, leases, d.Name)
		if entries == 0 || entries > leases/10 {
			t.Errorf("want 1 to %d entries", leases/10)
		}
	}
}
