//go:build long

package scenarios

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"sluice/tests/testkit"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/wait"
)

const (
	renewedTTL, abandonedTTL = time.Minute, 10 * time.Minute
	commitLatency            = 30 * time.Millisecond
	native, grpcGo           = "native", "grpc-go" // values of --transport
)

// With one commit for each, the last renewals on a stream would come too late.
func TestLateRenewalsOnAStreamShareTheirCommits(t *testing.T) {
	for _, transport := range longtest.Pick([]string{native}, []string{native, grpcGo}) {
		bubble.Test(t, func(t *testing.T) {
			c := startScene(t, quietPlan("--transport="+transport))
			client := c.client(c.leader()) // a follower after the transfer
			ids := grantLeases(t, client, 1000, renewedTTL)
			c.moveLeader()
			wait.Advance(renewedTTL * 9 / 10)
			before := c.status(c.leader()).RaftAppliedIndex
			stream, err := pb.NewLeaseClient(client.ActiveConnection()).LeaseKeepAlive(t.Context())
			testkit.Check(t, err)
			for _, id := range ids {
				testkit.Check(t, stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(id)}))
			}
			for range ids {
				if got, err := stream.Recv(); err != nil || got.TTL != int64(renewedTTL.Seconds()) {
					t.Fatalf("%s: a renewal got %v, %v", transport, got, err)
				}
			}
			if entries := c.status(c.leader()).RaftAppliedIndex - before; entries == 0 || entries > 20 {
				t.Errorf("%s: %d entries for %d renewals", transport, entries, len(ids))
			}
		})
	}
}

func grantLeases(t *testing.T, client *clientv3.Client, n int, ttl time.Duration) []clientv3.LeaseID {
	ids := make([]clientv3.LeaseID, n)
	var grants errgroup.Group
	grants.SetLimit(1000)
	for i := range ids {
		grants.Go(func() error {
			lease, err := client.Grant(t.Context(), int64(ttl.Seconds()))
			if err == nil {
				ids[i] = lease.ID
			}
			return err
		})
	}
	testkit.Check(t, grants.Wait())
	return ids
}

var (
	renewedFlag   = flag.Int("renewed-leases", 2500, "leases in TestLoopKeepsItsLeasesThroughElections")
	electionsFlag = flag.Int("elections", 2, "elections in that test; with 20, an abandoned lease must end")
)

// habit is how a client renews its leases: one at a time, in one loop, without repeating a call that fails.
type habit struct {
	period    time.Duration
	transport string
	follower  bool
}

// etcd keeps such a client's leases, because its renewals need no commit and each election restarts the TTL.
func TestLoopKeepsItsLeasesThroughElections(t *testing.T) {
	for _, h := range []habit{
		{20 * time.Second, native, true}, {20 * time.Second, grpcGo, false},
		{30 * time.Second, grpcGo, true}, {30 * time.Second, native, false},
		{48 * time.Second, grpcGo, true}, {48 * time.Second, native, false}, {58 * time.Second, native, true},
	} {
		t.Run(fmt.Sprintf("%v,%s,follower=%t", h.period, h.transport, h.follower), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				renewThroughElections(t, startScene(t, quietPlan("--transport="+h.transport)), h)
			})
		})
	}
}

func renewThroughElections(t *testing.T, c *scene, h habit) {
	clients := map[*member]*clientv3.Client{}
	for _, m := range c.members {
		m.Disk.SetLatency(commitLatency)
		clients[m] = c.client(m)
	}
	ids := grantLeases(t, clients[c.leader()], *renewedFlag, renewedTTL)
	abandoned := grantLeases(t, clients[c.leader()], 1, abandonedTTL)[0]
	ctx, cancel := context.WithCancel(t.Context())
	var loop sync.WaitGroup
	defer loop.Wait()
	defer cancel()
	var through *member
	var chosen time.Time
	loop.Go(func() {
		h.renew(ctx, t, ids, func() *clientv3.Client {
			if time.Since(chosen) >= time.Second || !through.running() { // finding the leader is costly
				through, chosen = h.choose(c), time.Now()
			}
			return clients[through]
		})
	})

	began := time.Now()
	for n := range *electionsFlag {
		wait.Advance(time.Until(began.Add(time.Duration(n)*time.Minute + 50*time.Second)))
		if n%2 == 0 {
			c.moveLeader()
		} else {
			c.leader().kill()
			wait.Advance(3 * time.Second)
			c.up()
		}
	}
	end := time.Duration(*electionsFlag) * time.Minute
	wait.Advance(time.Until(began.Add(end)))
	left, err := clients[c.leader()].TimeToLive(ctx, abandoned)
	testkit.Check(t, err)
	if ended := left.GrantedTTL == 0; ended && end < abandonedTTL || !ended && end >= 2*abandonedTTL {
		t.Errorf("the abandoned lease has %d s left after %v", left.TTL, end)
	}
	wait.Advance(2 * renewedTTL)
}

// choose returns the member that the client calls.
func (h habit) choose(c *scene) *member {
	if h.follower {
		return c.follower()
	}
	return c.leader()
}

// renew runs until ctx ends or a lease is lost.
func (h habit) renew(ctx context.Context, t *testing.T, ids []clientv3.LeaseID, client func() *clientv3.Client) {
	rounds := time.NewTicker(h.period)
	defer rounds.Stop()
	for {
		select {
		case <-rounds.C:
		case <-ctx.Done():
			return
		}
		lost := 0
		for _, id := range ids {
			call, cancel := context.WithTimeout(ctx, time.Second)
			if _, err := client().KeepAliveOnce(call, id); errors.Is(err, rpctypes.ErrLeaseNotFound) {
				lost++
			}
			cancel()
		}
		if lost > 0 {
			t.Errorf("%d of %d leases are lost", lost, len(ids))
			return
		}
	}
}
