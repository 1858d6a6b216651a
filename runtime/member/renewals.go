package member

import (
	"context"

	"sluice/runtime/workers/leases"
)

// localLeases returns the expire stage as renewals use it. The shortest lease lasts one and a half election timeouts
// and is renewed after a third of that, so its response can wait for half of one.
func (m *Member) localLeases() leases.Local {
	local := leases.Committed{
		Local: m.expire, Progress: m, WaitMax: m.cfg.Election / 2, Overdue: &m.overdue, Trail: m.meters.trails.Leases,
	}
	return leases.Unfenced{Local: local, Fence: m.fence}
}

// Renew renews a lease on the leader and returns its TTL in seconds. It returns expire.ErrNotFound for an unknown
// lease. After the request timeout it returns propose.ErrNoLeader, or propose.ErrTimeout if the leader did not respond.
func (m *Member) Renew(ctx context.Context, id int64) (ttl int64, err error) {
	return m.leases.Renew(ctx, id)
}

// RenewBurst renews a prefix of ids on the leader in one step and returns the TTLs in seconds. Without it, a
// follower's client could renew only one lease per round trip to the leader.
//
// The result ends at the first lease that cannot be renewed immediately, and is empty if the leader is etcd or does not
// respond. Later leases may have been renewed too. Use Renew for them; it reports the cause.
func (m *Member) RenewBurst(ctx context.Context, ids []int64) (ttls []int64) {
	return m.leases.RenewBurst(ctx, ids)
}

// TimeToLive returns the granted and the remaining seconds of a lease from the leader. Its errors are those of Renew.
func (m *Member) TimeToLive(ctx context.Context, id int64) (granted, remaining int64, err error) {
	return m.leases.TimeToLive(ctx, id)
}

// RenewHere is Renew without forwarding. It returns expire.ErrNotPrimary unless this member leads.
func (m *Member) RenewHere(ctx context.Context, id int64) (ttl int64, err error) {
	return m.localLeases().Renew(ctx, id)
}

// TimeToLiveHere is TimeToLive without forwarding. It returns expire.ErrNotPrimary unless this member leads.
func (m *Member) TimeToLiveHere(ctx context.Context, id int64) (granted, remaining int64, err error) {
	return m.localLeases().TimeToLive(ctx, id)
}
