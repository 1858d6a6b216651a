package rpc

import (
	"context"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/lockpb"
)

// overload makes the member refuse all of the client lane, and the next two requests of the system lane.
func (q *queueTest) overload() {
	q.m.clientLaneFull.Store(true)
	q.m.systemRefusals.Store(2)
}

func TestOverloadedMemberRemovesCancelledWaiters(t *testing.T) {
	for _, service := range []string{"lock", "election"} {
		q := newQueueTest(t, 1, 2)
		q.succeed("lock", q.acquire(q.ctx, "m", 1))
		cancel, _ := q.begin("m/2", func(ctx context.Context) error {
			if service == "lock" {
				return q.acquire(ctx, "m", 2)
			}
			return q.campaign(ctx, "m", 2, "v")
		})
		q.m.clientLaneFull.Store(true)
		q.gone("m/2", cancel)
	}
}

func TestRemovalOfCancelledWaiterIsRetried(t *testing.T) {
	q := newQueueTest(t, 1, 2)
	q.succeed("lock", q.acquire(q.ctx, "m", 1))
	q.m.systemRefusals.Store(2)
	q.cancelEarly(lockDirectly, 2)
	if keys := q.keys(); keys != "m/1" {
		t.Errorf("the keys are %q, want the holder's m/1", keys)
	}
}

func TestOverloadedMemberAdmitsReleases(t *testing.T) {
	q := newQueueTest(t, 1, 2, 3)
	q.succeed("lock", q.acquire(q.ctx, "unlocked", 1))
	q.succeed("lock", q.acquire(q.ctx, "revoked", 2))
	elected, err := q.election.Campaign(q.ctx, &electionpb.CampaignRequest{Name: []byte("resigned"), Lease: 3})
	q.succeed("campaign", err)

	q.overload()
	q.unlocked("unlocked/1")
	q.overload()
	elected.Leader.Lease = 0 // Resign then asks for a lease, which it does not need
	_, err = q.election.Resign(q.ctx, &electionpb.ResignRequest{Leader: elected.Leader})
	q.succeed("resign", err)
	q.overload()
	revoked, err := pb.NewLeaseClient(q.conn).LeaseRevoke(q.ctx, &pb.LeaseRevokeRequest{ID: 2})
	q.succeed("revoke", err)
	q.overload()
	_, err = q.kv.Compact(q.ctx, &pb.CompactionRequest{Revision: revoked.Header.Revision})
	q.succeed("compact", err)
	if keys := q.keys(); keys != "" {
		t.Errorf("keys remain: %s", keys)
	}
}

func TestOverloadedMemberRefusesRequestsThatReleaseNothing(t *testing.T) {
	q := newQueueTest(t, 1)
	_, err := q.kv.Put(q.ctx, &pb.PutRequest{Key: []byte("no lease")})
	q.succeed("put", err)
	elected, err := q.election.Campaign(q.ctx, &electionpb.CampaignRequest{Name: []byte("e"), Lease: 1})
	q.succeed("campaign", err)
	refused := unknown(rpctypes.ErrTooManyRequests.Error())

	q.overload()
	for _, key := range []string{"missing", "no lease"} {
		_, err = q.lock.Unlock(q.ctx, &lockpb.UnlockRequest{Key: []byte(key)})
		q.mustBe("unlock of "+key, err, refused)
	}
	elected.Leader.Rev++
	_, err = q.election.Resign(q.ctx, &electionpb.ResignRequest{Leader: elected.Leader})
	q.mustBe("resignation of another candidate", err, refused)
	_, err = pb.NewLeaseClient(q.conn).LeaseRevoke(q.ctx, &pb.LeaseRevokeRequest{ID: 99})
	q.mustBe("revocation of a missing lease", err, refused)
}
