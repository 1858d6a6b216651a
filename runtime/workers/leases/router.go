// Package leases connects the expire stage to the cluster. Router takes lease requests to the leader, which alone
// tracks expiry times. Revoker proposes the revocations and checkpoints that the stage decides on.
//
// A follower sends the requests of all its clients in batches, so that they take few of the leader's connections. What
// a batch leaves undecided, and everything for an etcd leader, is sent singly, with a limit on the requests in flight.
package leases

import (
	"context"
	"errors"
	"time"

	"sluice/runtime/peercall"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
	"sluice/stages/expire"
	"sluice/stages/propose"
	"sluice/stages/replicate"
	"sluice/tracing"
)

// retryInterval is the longest pause between two attempts to reach the leader.
const retryInterval = 50 * time.Millisecond

// Local is this member's expire stage.
type Local interface {
	Renew(ctx context.Context, id int64) (ttl int64, err error)
	RenewBurst(ctx context.Context, ids []int64) (ttls []int64, err error)
	TimeToLive(ctx context.Context, id int64) (granted, remaining int64, err error)
}

// Peers forwards single requests over etcd's peer protocol.
type Peers interface {
	Renew(ctx context.Context, urls []string, id int64) (ttl int64, err error)
	TimeToLive(ctx context.Context, urls []string, id int64) (granted, remaining int64, err error)
}

// Network provides the membership and calls to Sluice peers.
type Network interface {
	Members() *members.Table
	Sluice(id uint64) bool
	Call(ctx context.Context, to uint64, name string, request []byte) (response []byte, err error)
}

// RouterConfig connects a Router to its member.
type RouterConfig struct {
	Local    Local
	Peers    Peers
	Network  Network
	Progress Progress
	Trail    *tracing.Leases // may be nil
	Raft     interface {
		Standing() replicate.Standing
		Changed() <-chan struct{}
	}
}

// Router serves lease requests on the leader, locally or by forwarding them. It is safe for concurrent use.
type Router struct {
	env worker.Env
	cfg RouterConfig
	out *forwarder
}

// NewRouter returns a Router for the member env.
func NewRouter(env worker.Env, cfg RouterConfig) *Router {
	return &Router{env: env, cfg: cfg, out: newForwarder(env, cfg)}
}

// Renew renews a lease and returns its TTL in seconds.
//
// Rule: contract/client-api.md section 8.3.
func (r *Router) Renew(ctx context.Context, id int64) (ttl int64, err error) {
	if r.cfg.Raft.Standing().Leader == r.env.ID { // fast path: a timeout context costs as much as the renewal
		if ttl, err = r.cfg.Local.Renew(ctx, id); !errors.Is(err, expire.ErrNotPrimary) {
			return ttl, err
		}
	}
	got, err := r.onLeader(ctx, id, &r.out.renewals, func() (got result, err error) {
		got.granted, err = r.cfg.Local.Renew(ctx, id)
		return got, err
	}, func(ctx context.Context, urls []string) (got result, err error) {
		got.granted, err = r.cfg.Peers.Renew(ctx, urls, id)
		return got, err
	})
	return got.granted, err
}

// RenewBurst renews ids in one step, and returns the TTLs in seconds up to the first lease that it could not renew.
func (r *Router) RenewBurst(ctx context.Context, ids []int64) (ttls []int64) {
	changed, leader := r.cfg.Raft.Changed(), r.cfg.Raft.Standing().Leader
	if leader == r.env.ID {
		ttls, _ = r.cfg.Local.RenewBurst(ctx, ids)
		return ttls
	}
	if len(ids) == 0 || !r.cfg.Network.Sluice(leader) {
		return nil
	}
	limit, cancel := context.WithTimeout(ctx, r.env.Election)
	defer cancel()
	var results []result
	_ = callLeader(limit, changed, leader, func(ctx context.Context) (key int64, err error) { // Renew reports the cause
		results, key, err = r.out.renewals.do(ctx, leader, ids[:min(len(ids), batchLeasesMax)])
		return key, err
	})
	for _, got := range results {
		if got.status != served {
			break
		}
		ttls = append(ttls, got.granted)
	}
	return ttls
}

// TimeToLive returns the granted and the remaining seconds of a lease.
func (r *Router) TimeToLive(ctx context.Context, id int64) (granted, remaining int64, err error) {
	got, err := r.onLeader(ctx, id, &r.out.queries, func() (got result, err error) {
		got.granted, got.remaining, err = r.cfg.Local.TimeToLive(ctx, id)
		return got, err
	}, func(ctx context.Context, urls []string) (got result, err error) {
		got.granted, got.remaining, err = r.cfg.Peers.TimeToLive(ctx, urls, id)
		return got, err
	})
	return got.granted, got.remaining, err
}

// onLeader calls local if this member leads, and otherwise forwards the request through b or single. Only ctx bounds
// local. While there is no leader or it does not respond, onLeader retries until the request timeout. A new leader that
// does not yet know of its election counts as not responding.
func (r *Router) onLeader(
	ctx context.Context, id int64, b *batcher,
	local func() (result, error), single func(ctx context.Context, urls []string) (result, error),
) (got result, _ error) {
	limit, cancel := context.WithTimeoutCause(ctx, r.env.RequestTimeout, propose.ErrTimeout)
	defer cancel()
	for {
		changed := r.cfg.Raft.Changed()
		err := expire.ErrNotPrimary
		switch leader := r.cfg.Raft.Standing().Leader; {
		case leader == r.env.ID:
			got, err = local()
		case leader != 0:
			if x, ok := r.cfg.Network.Members().Get(leader); ok {
				err = callLeader(limit, changed, leader, func(ctx context.Context) (key int64, err error) {
					got, key, err = r.out.forward(ctx, x, b, id, single)
					return key, err
				})
			}
			if err != nil && !errors.Is(err, expire.ErrNotFound) {
				err = expire.ErrNotPrimary // any other error did not come from a leader
			}
		}
		if !errors.Is(err, expire.ErrNotPrimary) {
			return got, err
		}
		paused, retry := tracing.Clock(), time.NewTimer(retryInterval)
		select {
		case <-retry.C:
		case <-changed:
		case <-r.env.Stopping:
			err = propose.ErrStopped
		case <-limit.Done():
			if err = context.Cause(limit); ctx.Err() == nil {
				err = r.timeoutCause()
			}
		}
		retry.Stop()
		tracing.PhasesOf(ctx).AwaitedLeader(paused)
		if !errors.Is(err, expire.ErrNotPrimary) {
			return result{}, err
		}
	}
}

// callLeader makes one attempt to reach the leader, and records it. call returns the lease under which the leader keeps
// its timestamps.
func callLeader(
	ctx context.Context, changed <-chan struct{}, leader uint64, call func(context.Context) (key int64, err error),
) error {
	began, key := tracing.Clock(), int64(0)
	err := peercall.CallLeader(ctx, changed, func(ctx context.Context) (err error) {
		key, err = call(ctx)
		return err
	})
	if err != nil && !errors.Is(err, expire.ErrNotFound) {
		key = 0
	}
	tracing.PhasesOf(ctx).Forwarded(began, leader, key)
	return err
}

// timeoutCause returns the error for a request that no leader served in time.
func (r *Router) timeoutCause() error {
	switch r.cfg.Raft.Standing().Leader {
	case 0:
		return propose.ErrNoLeader
	case r.env.ID:
		return expire.ErrNotPrimary // it cannot confirm its leadership
	}
	return propose.ErrTimeout
}
