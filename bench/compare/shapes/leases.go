package shapes

import (
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/load/loop"
	"sluice/internal/sleep"
)

const longTTL = 3600

func leaseShapes() []shape {
	return []shape{
		constant("lease-grant", "grant N leases", 1000, grantLeases),
		constant("lease-renew", "renew one of N leases", 600, renewLeases),
		constant("lease-expiry", "N leases with a key each expire together", 200, expireLeases),
		constant("lease-revoke", "delete one of N keys by revoking their lease", 4000, revokeLease),
		constant("lease-root-put", "put as root, on a lease with N keys", 2000, putOnLease(root)),
		constant("lease-root-renew", "renew as root a lease with N keys", 2000, renewAs(root)),
		constant("lease-user-put", "put as a user, on a lease with N keys", 1000, putOnLease(user)),
		constant("lease-user-renew", "renew as a user a lease with N keys", 1000, renewAs(user)),
	}
}

func (s *session) grant(ctx context.Context, _ int) error {
	_, err := s.Grant(ctx, longTTL)
	return err
}

func grantLeases(ctx context.Context, s *session, n int) error { return s.measureAll(ctx, n, s.grant) }

func renewLeases(ctx context.Context, s *session, n int) error {
	if err := loop.Parallel(ctx, 4*clients, n, s.grant); err != nil {
		return err
	}
	all, err := s.Leases(ctx)
	if err != nil {
		return err
	}
	if err := expect("the number of leases", len(all.Leases), n); err != nil {
		return err
	}
	return s.renew(ctx, func(i int) clientv3.LeaseID { return all.Leases[loop.Scatter(i, n)].ID })
}

// renew measures renewals on one stream. KeepAliveOnce would measure logins, because it authenticates for each call.
func (s *session) renew(ctx context.Context, lease func(i int) clientv3.LeaseID) error {
	stream, err := pb.NewLeaseClient(s.ActiveConnection()).LeaseKeepAlive(ctx)
	if err != nil {
		return err
	}
	return s.repeat(ctx, 1, func(_ context.Context, i int) error {
		if err := stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(lease(i))}); err != nil {
			return err
		}
		resp, err := stream.Recv()
		if err != nil {
			return err
		}
		return expect("the renewed TTL", resp.TTL, longTTL)
	})
}

// expireLeases renews all leases after the setup, so that they expire together. Only the expiry is measured.
func expireLeases(ctx context.Context, s *session, n int) error {
	ttl := int64(3 + n/1000) // enough for the setup on a busy machine
	leases := pb.NewLeaseClient(s.ActiveConnection())
	err := loop.Parallel(ctx, 4*clients, n, func(ctx context.Context, i int) error {
		if _, err := leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: int64(i + 1), TTL: ttl}); err != nil {
			return err
		}
		return s.put(key, clientv3.WithLease(clientv3.LeaseID(i+1)))(ctx, i)
	})
	if err != nil {
		return err
	}
	w, err := s.watchers(ctx, 1, func(int) *pb.WatchCreateRequest { return watchPrefix(prefix, 0) })
	if err != nil {
		return err
	}
	err = loop.Parallel(ctx, 4*clients, n, func(ctx context.Context, i int) error {
		_, err := s.KeepAliveOnce(ctx, clientv3.LeaseID(i+1))
		return err
	})
	if err != nil {
		return err
	}
	sleep.For(ctx, time.Duration(ttl)*time.Second/3) // keep most of the idle time out of the measurement
	return s.measure(ctx, func() (int, error) { return n, w.awaitEvents(n) })
}

// fillLease writes n keys on a new lease.
func (s *session) fillLease(ctx context.Context, n int) (clientv3.LeaseID, error) {
	lease, err := s.Grant(ctx, longTTL)
	if err != nil {
		return 0, err
	}
	return lease.ID, s.fill(ctx, n, key, clientv3.WithLease(lease.ID))
}

func revokeLease(ctx context.Context, s *session, n int) error {
	id, err := s.fillLease(ctx, n)
	if err != nil {
		return err
	}
	err = s.measure(ctx, func() (int, error) {
		_, err := s.Revoke(ctx, id)
		return n, err
	})
	if err != nil {
		return err
	}
	return s.list(0, "")(ctx, 0)
}

// holdLease writes n keys on a new lease, and logs in as root or user.
func (s *session) holdLease(ctx context.Context, name string, n int) (clientv3.LeaseID, error) {
	id, err := s.fillLease(ctx, n)
	if err != nil {
		return 0, err
	}
	if err := s.addUser(ctx, user, 1); err != nil {
		return 0, err
	}
	return id, s.logIn(ctx, name)
}

func putOnLease(name string) func(context.Context, *session, int) error {
	return func(ctx context.Context, s *session, n int) error {
		id, err := s.holdLease(ctx, name, n)
		if err != nil {
			return err
		}
		return s.repeat(ctx, clients, s.put(func(i int) string { return key(i % n) }, clientv3.WithLease(id)))
	}
}

func renewAs(name string) func(context.Context, *session, int) error {
	return func(ctx context.Context, s *session, n int) error {
		id, err := s.holdLease(ctx, name, n)
		if err != nil {
			return err
		}
		return s.renew(ctx, func(int) clientv3.LeaseID { return id })
	}
}
