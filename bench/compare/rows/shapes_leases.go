package rows

import (
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/load/loop"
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

func (s *session) grantLong(int) { s.grant(0, longTTL) }

func grantLeases(s *session, n int) { s.measureAll(shapeClients, n, 1, s.grantLong) }

func renewLeases(s *session, n int) {
	s.t.Parallel(4*shapeClients, n, s.grantLong)
	all, err := s.Leases(s.t)
	s.t.Check(err)
	expect(s.t, "the number of leases", len(all.Leases), n)
	s.renew(func(i int) clientv3.LeaseID { return all.Leases[loop.Scatter(i, n)].ID })
}

// renew measures renewals on one stream.
func (s *session) renew(lease func(i int) clientv3.LeaseID) {
	renew := s.renewer()
	s.repeat(1, func(i int) { expect(s.t, "the renewed TTL", renew(lease(i)), longTTL) })
}

// expireLeases renews all leases after the setup, so that they expire together. Only the expiry is measured.
func expireLeases(s *session, n int) {
	ttl := int64(3 + n/1000) // enough for the setup on a busy machine
	s.t.Parallel(4*shapeClients, n, func(i int) {
		s.put(nth(i), smallValue, clientv3.WithLease(s.grant(leaseID(i), ttl)))
	})
	w := s.watchers(1, watchAll)
	s.t.Parallel(4*shapeClients, n, func(i int) {
		_, err := s.KeepAliveOnce(s.t, clientv3.LeaseID(leaseID(i)))
		s.t.Check(err)
	})
	s.t.Sleep(time.Duration(ttl) * time.Second / 3) // keep most of the idle time out of the measurement
	s.measure(func() int { return w.awaitEvents(n) })
}

// fillLease writes n keys on a new lease.
func (s *session) fillLease(n int) clientv3.LeaseID {
	id := s.grant(0, longTTL)
	s.fillAs(n, nth, clientv3.WithLease(id))
	return id
}

func revokeLease(s *session, n int) {
	id := s.fillLease(n)
	s.measure(func() int {
		_, err := s.Revoke(s.t, id)
		s.t.Check(err)
		return n
	})
	expect(s.t, "the number of keys", s.count(shapePrefix), 0)
}

// holdLease writes n keys on a new lease, and logs in as root or user.
func (s *session) holdLease(name string, n int) clientv3.LeaseID {
	id := s.fillLease(n)
	s.addUser(1)
	s.logIn(name)
	return id
}

func putOnLease(name string) func(*session, int) {
	return func(s *session, n int) {
		id := s.holdLease(name, n)
		s.repeat(shapeClients, func(i int) { s.put(nth(i%n), smallValue, clientv3.WithLease(id)) })
	}
}

func renewAs(name string) func(*session, int) {
	return func(s *session, n int) {
		id := s.holdLease(name, n)
		s.renew(func(int) clientv3.LeaseID { return id })
	}
}
