package scenarios

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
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
