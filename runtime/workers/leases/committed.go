package leases

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"sluice/stages/apply"
	"sluice/stages/expire"
	"sluice/tracing"
)

var errOverdue = errors.New("apply did not catch up in time")

// Progress reports how far this member has committed and applied the log.
type Progress interface {
	CommitIndex() uint64
	AppliedIndex() uint64
	Applied(ctx context.Context, index uint64) error
	View() *apply.View
}

// Committed is a Local whose renewals respect revocations that are committed but not yet applied here. A follower can
// apply and acknowledge a revocation before the leader has applied it.
//
// The lease is renewed first, and only the response waits for apply. After WaitMax the response is sent unchecked:
// otherwise a stalled apply stage would make clients give up leases that are alive. Later responses then do not wait
// until apply has reached that index, because each one holds up the next renewal of its stream.
type Committed struct {
	Local
	Progress Progress
	WaitMax  time.Duration
	Overdue  *atomic.Uint64  // the last index that was not applied within WaitMax; shared by a member's renewals
	Trail    *tracing.Leases // records the wait for apply; may be nil
}

// Renew renews a lease and returns its TTL in seconds.
func (c Committed) Renew(ctx context.Context, id int64) (int64, error) {
	committed, behind := c.position()
	ttl, err := c.Local.Renew(ctx, id)
	if err == nil && behind && c.existing(ctx, committed, []int64{id}) == 0 {
		return 0, expire.ErrNotFound
	}
	return ttl, err
}

// RenewBurst renews a prefix of ids and returns the TTLs in seconds.
func (c Committed) RenewBurst(ctx context.Context, ids []int64) ([]int64, error) {
	committed, behind := c.position()
	ttls, err := c.Local.RenewBurst(ctx, ids)
	if len(ttls) > 0 && behind {
		ttls = ttls[:c.existing(ctx, committed, ids[:len(ttls)])]
	}
	return ttls, err
}

// position returns the commit index and whether a response must wait for it. apply passes lease changes to expire
// before it advances the applied index.
func (c Committed) position() (committed uint64, behind bool) {
	committed = c.Progress.CommitIndex()
	applied := c.Progress.AppliedIndex()
	return committed, applied < committed && applied >= c.Overdue.Load()
}

// existing waits for index to be applied, and returns the length of the prefix of ids whose leases exist.
func (c Committed) existing(ctx context.Context, index uint64, ids []int64) int {
	defer c.Trail.CaughtUp(ctx, ids[0], tracing.Clock())
	ctx, cancel := context.WithTimeoutCause(ctx, c.WaitMax, errOverdue)
	defer cancel()
	if c.Progress.Applied(ctx, index) != nil {
		if errors.Is(context.Cause(ctx), errOverdue) {
			c.Overdue.Store(index)
		}
		return len(ids)
	}
	view := c.Progress.View()
	defer view.Release()
	missing := slices.IndexFunc(ids, func(id int64) bool {
		_, ok := view.Leases.Get(id)
		return !ok
	})
	if missing < 0 {
		return len(ids)
	}
	return missing
}
