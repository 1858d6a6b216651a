package leases

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
	"sluice/stages/expire"
	"sluice/stages/replicate/peer"
)

// A request that cannot go in a batch takes a connection of its own.
const (
	// singlesMax is how many of them all followers together have in flight to a Sluice leader. It must leave room for
	// Raft below the leader's limit of peer connections.
	singlesMax = 32
	// etcdSinglesMax is how many one follower has in flight to an etcd leader, which has neither batches nor a limit of
	// connections. It allows 3,400 requests a second at a round trip of 150 ms.
	etcdSinglesMax = 512
)

// forwarder takes a follower's lease requests to the leader on a bounded number of connections.
type forwarder struct {
	env worker.Env
	cfg RouterConfig

	renewals, queries    batcher // separate, so that a flood of queries delays no renewal
	singles, etcdSingles *semaphore.Weighted
	refusal              atomic.Pointer[refusal] // the latest, or nil
}

// refusal records that a leader has rejected a batch, as one does that knows only CallRenew.
type refusal struct {
	leader uint64
	at     time.Time
}

func newForwarder(env worker.Env, cfg RouterConfig) *forwarder {
	f := &forwarder{
		env: env, cfg: cfg,
		singles: semaphore.NewWeighted(singlesMax), etcdSingles: semaphore.NewWeighted(etcdSinglesMax),
	}
	f.renewals.send, f.queries.send = f.sendRenewals, f.sendQueries
	return f
}

// forward makes one attempt: in a batch if the leader runs Sluice, and by calling single if that decides nothing. It
// returns the lease under which the leader keeps its timestamps.
func (f *forwarder) forward(
	ctx context.Context, leader members.Member, b *batcher, id int64,
	single func(ctx context.Context, urls []string) (result, error),
) (r result, key int64, err error) {
	slots, weight, wait := f.etcdSingles, int64(1), ctx
	if f.cfg.Network.Sluice(leader.ID) {
		results, first, err := b.do(ctx, leader.ID, []int64{id})
		if err != nil {
			return result{}, 0, err
		}
		switch r = results[0]; r.status {
		case served:
			return r, first, nil
		case notFound:
			return r, first, expire.ErrNotFound
		case notPrimary:
			return r, first, expire.ErrNotPrimary
		}
		// Renewals of expired leases can hold every slot for long, and by then a batch may succeed.
		var cancel context.CancelFunc
		wait, cancel = context.WithTimeout(ctx, f.env.Election/4)
		defer cancel()
		followers := len(f.cfg.Network.Members().List()) - 1
		slots, weight = f.singles, int64(min(max(followers, 1), singlesMax))
	}
	if err := slots.Acquire(wait, weight); err != nil {
		return result{}, 0, err
	}
	defer slots.Release(weight)
	r, err = single(ctx, leader.PeerURLs)
	return r, id, err
}

func (f *forwarder) sendQueries(ctx context.Context, leader uint64, ids []int64) []result {
	results, _ := f.sendBatch(ctx, leader, CallQueries, ids)
	return results
}

func (f *forwarder) sendRenewals(ctx context.Context, leader uint64, ids []int64) []result {
	results, refused := f.sendBatch(ctx, leader, CallRenewals, ids)
	if refused {
		f.sendBurst(ctx, leader, ids, results)
	}
	return results
}

// sendBatch leaves every lease undecided if the call fails. A leader that refuses it is not asked again for an election
// timeout.
func (f *forwarder) sendBatch(
	ctx context.Context, leader uint64, name string, ids []int64,
) (results []result, refused bool) {
	results = slices.Repeat([]result{{status: undecided}}, len(ids))
	if last := f.refusal.Load(); last != nil && last.leader == leader && time.Since(last.at) < f.env.Election {
		return results, true
	}
	numbers, err := f.call(ctx, leader, name, ids)
	if errors.Is(err, peer.ErrCall) {
		f.refusal.Store(&refusal{leader, time.Now()})
		return results, true
	}
	if err == nil && len(numbers) == resultNumbers*len(ids) {
		for i := range results {
			if n := numbers[resultNumbers*i:]; n[0] >= int64(served) && n[0] < int64(undecided) {
				results[i] = result{status(n[0]), n[1], n[2]}
			}
		}
	}
	return results, false
}

// sendBurst fills in results with CallRenew, which stops at the first lease that it cannot renew. Leases that this
// member does not know are left undecided, because each would cost the others a round trip.
func (f *forwarder) sendBurst(ctx context.Context, leader uint64, ids []int64, results []result) {
	var known []int64
	var positions []int
	view := f.cfg.Progress.View()
	for i, id := range ids {
		if _, ok := view.Leases.Get(id); ok {
			known, positions = append(known, id), append(positions, i)
		}
	}
	view.Release()
	if len(known) == 0 {
		return
	}
	ttls, err := f.call(ctx, leader, CallRenew, known)
	if err != nil || len(ttls) > len(known) {
		return
	}
	for i, at := range positions {
		if i < len(ttls) {
			results[at] = result{status: served, granted: ttls[i]}
		} else if i > len(ttls) {
			results[at].status = skipped
		}
	}
}

// call allows the leader one election timeout, and the network another.
func (f *forwarder) call(ctx context.Context, leader uint64, name string, ids []int64) ([]int64, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*f.env.Election)
	defer cancel()
	response, err := f.cfg.Network.Call(ctx, leader, name, encodeNumbers(ids))
	if err != nil {
		return nil, err
	}
	return decodeNumbers(response)
}
