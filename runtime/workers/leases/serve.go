package leases

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"sluice/stages/expire"
	"sluice/tracing"
)

// The peer calls that a leader serves. Each request is a list of lease IDs, and all numbers are big-endian 64-bit
// integers.
const (
	// CallRenew renews leases up to the first that cannot be renewed at once. The response lists their TTLs.
	CallRenew = "renew"
	// CallRenewals renews each lease, and CallQueries looks each one up. The response has a result for each.
	CallRenewals = "lease-renewals"
	CallQueries  = "lease-queries"

	resultNumbers = 3 // status, granted and remaining
)

// ServeRenew is the leader's handler for CallRenew.
func (r *Router) ServeRenew(request []byte) ([]byte, error) {
	ids, err := decodeNumbers(request)
	if err != nil {
		return nil, err
	}
	limit, cancel := context.WithTimeout(context.Background(), r.env.Election) // as long as the caller waits
	defer cancel()
	ttls, err := r.cfg.Local.RenewBurst(limit, ids)
	return encodeNumbers(ttls), err
}

// ServeRenewals is the leader's handler for CallRenewals.
func (r *Router) ServeRenewals(request []byte) ([]byte, error) { return r.serve(request, r.renewAll) }

// ServeQueries is the leader's handler for CallQueries.
func (r *Router) ServeQueries(request []byte) ([]byte, error) { return r.serve(request, r.queryAll) }

func (r *Router) serve(request []byte, all func(context.Context, []int64) []result) ([]byte, error) {
	ids, err := decodeNumbers(request)
	if err != nil {
		return nil, err
	}
	if len(ids) > batchLeasesMax {
		return nil, fmt.Errorf("batch of %d leases exceeds the limit of %d", len(ids), batchLeasesMax)
	}
	limit, cancel := context.WithTimeout(context.Background(), r.env.Election)
	defer cancel()
	numbers := make([]int64, 0, resultNumbers*len(ids))
	for _, x := range all(limit, ids) {
		numbers = append(numbers, int64(x.status), x.granted, x.remaining)
	}
	return encodeNumbers(numbers), nil
}

// renewAll renews each lease. A renewal can wait for long, such as for the revocation of an expired lease. It is left
// undecided after a heartbeat, because it holds up the responses for all others.
func (r *Router) renewAll(ctx context.Context, ids []int64) (results []result) {
	ttls, _ := r.cfg.Local.RenewBurst(ctx, ids) // an error recurs below
	for _, ttl := range ttls {
		results = append(results, result{status: served, granted: ttl})
	}
	if len(ttls) == len(ids) {
		return results
	}
	current := r.catchUp(ctx, r.env.Heartbeat)
	return append(results, concurrently(ids[len(ttls):], func(id int64) result {
		if ttls, _ := r.cfg.Local.RenewBurst(ctx, []int64{id}); len(ttls) == 1 {
			return result{status: served, granted: ttls[0]}
		}
		brief, cancel := context.WithTimeout(ctx, r.env.Heartbeat)
		defer cancel()
		ttl, err := r.cfg.Local.Renew(brief, id)
		if brief.Err() != nil || !current && errors.Is(err, expire.ErrNotFound) {
			return result{status: undecided}
		}
		return result{status: statusOf(err), granted: ttl}
	})...)
}

func (r *Router) queryAll(ctx context.Context, ids []int64) []result {
	began := tracing.Clock()
	current := r.catchUp(ctx, r.env.Election/2)
	if current && len(ids) > 0 && tracing.Clock()-began > int64(time.Millisecond) {
		defer r.cfg.Trail.CaughtUp(ctx, ids[0], began)
	}
	return concurrently(ids, func(id int64) result {
		if !current {
			return result{status: undecided}
		}
		granted, remaining, err := r.cfg.Local.TimeToLive(ctx, id)
		return result{statusOf(err), granted, remaining}
	})
}

// catchUp reports whether the committed entries were applied in time. Otherwise a follower may have acknowledged a
// grant or a revocation that the leader does not know yet.
func (r *Router) catchUp(ctx context.Context, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return r.cfg.Progress.Applied(ctx, r.cfg.Progress.CommitIndex()) == nil
}

func concurrently(ids []int64, one func(id int64) result) []result {
	results := make([]result, len(ids))
	var all sync.WaitGroup
	for i, id := range ids {
		all.Go(func() { results[i] = one(id) })
	}
	all.Wait()
	return results
}

func statusOf(err error) status {
	switch {
	case err == nil:
		return served
	case errors.Is(err, expire.ErrNotFound):
		return notFound
	case errors.Is(err, expire.ErrNotPrimary):
		return notPrimary
	}
	return undecided
}

func encodeNumbers(numbers []int64) []byte {
	b, _ := binary.Append(nil, binary.BigEndian, numbers) // fails for other types only
	return b
}

func decodeNumbers(b []byte) ([]int64, error) {
	if len(b)%8 != 0 {
		return nil, fmt.Errorf("payload length %d is not a multiple of 8", len(b))
	}
	numbers := make([]int64, len(b)/8)
	_, err := binary.Decode(b, binary.BigEndian, numbers)
	return numbers, err
}
