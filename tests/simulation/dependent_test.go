package simulation

import (
	"context"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// startDependentCalls starts a client that changes a lease through one member, and at once asks another about it. The
// leader responds to those calls without a round of heartbeats, so they show whether it knows what a follower has
// acknowledged.
func (s *sim) startDependentCalls(ctx context.Context, running *sync.WaitGroup) {
	d := s.dice("dependent calls")
	r := s.newRoute(s.cluster.NewHost(), direct, d)
	running.Go(func() {
		for sleep(ctx, upTo(d, 4*time.Second)) {
			began := time.Now()
			var wrong string
			err := within(ctx, attemptTimeout, func(ctx context.Context) (err error) {
				wrong, err = followLease(ctx, r)
				return err
			})
			var calm bool // as in etcd, a leader that is deposed without knowing may respond from an old state
			s.locked(func() { calm = s.calmSince(began.Add(-outageMax)) })
			switch {
			case !calm || err != nil:
			case wrong != "":
				s.fail(linearizable, "since %s: %s", s.at(began), wrong)
			default:
				s.count(countDependent, 1)
			}
		}
	})
}

func (s *sim) calmSince(t time.Time) bool { return !s.disturbedSince(t) && s.health.unwellAt.Before(t) }

// followLease grants a lease, attaches a key and revokes it. It returns the first response that lacks one of those.
func followLease(ctx context.Context, r *route) (wrong string, err error) {
	leases := func() pb.LeaseClient { return pb.NewLeaseClient(r.anyMember()) }
	granted, err := leases().LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 10})
	if err != nil {
		return "", err
	}
	id := granted.ID
	if ttl, err := renewOne(ctx, leases(), id); err != nil || ttl <= 0 {
		return "a lease that was just granted cannot be renewed", err
	}
	if _, err := pb.NewKVClient(r.anyMember()).Put(ctx, &pb.PutRequest{Key: []byte("/dependent"), Lease: id}); err != nil {
		return "", err
	}
	listed, err := leases().LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: id, Keys: true})
	if len(listed.GetKeys()) != 1 {
		return "a lease lacks the key that was just attached", err
	}
	if _, err := leases().LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: id}); err != nil {
		return "", err
	}
	if ttl, err := renewOne(ctx, leases(), id); err != nil || ttl > 0 {
		return "a lease that was just revoked is renewed", err
	}
	return "", nil
}

func renewOne(ctx context.Context, leases pb.LeaseClient, id int64) (ttl int64, err error) {
	stream, err := leases.LeaseKeepAlive(ctx)
	if err != nil {
		return 0, err
	}
	_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: id}) // Recv returns the error
	response, err := stream.Recv()
	return response.GetTTL(), err
}
