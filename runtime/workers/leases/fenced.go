package leases

import (
	"context"
	"slices"
	"sync"

	"sluice/runtime/workers/fence"
	"sluice/runtime/workers/worker"
	"sluice/stages/expire"
)

// Suspender keeps a fenced leader from managing leases: its lease table may be wrong. It sits between apply and the
// expire stage and hides the leadership while the member is fenced. If the member still leads when the fence is
// lifted, the stage starts over like a new leader, so no lease expires because its renewals were refused.
type Suspender struct {
	env    worker.Env
	fence  *fence.Fence
	expire func(context.Context, []expire.Change) error
	first  <-chan struct{} // the first change of the fence

	mu      sync.Mutex    // orders the leadership changes that apply and Run send
	leading expire.Change // apply's latest one
}

// NewSuspender returns a Suspender that sends to the expire stage.
func NewSuspender(env worker.Env, f *fence.Fence, send func(context.Context, []expire.Change) error) *Suspender {
	return &Suspender{env: env, fence: f, expire: send, first: f.Changed()}
}

// Changes passes apply's changes on. It takes ownership of the slice.
func (s *Suspender) Changes(ctx context.Context, changes []expire.Change) error {
	if !slices.ContainsFunc(changes, func(c expire.Change) bool { return c.Kind == expire.Leading }) {
		return s.expire(ctx, changes)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, c := range changes {
		if c.Kind == expire.Leading {
			s.leading = c
			changes[i].Leads = c.Leads && !s.fence.Fenced()
		}
	}
	return s.expire(ctx, changes)
}

// Run suspends and resumes the expire stage as the fence changes.
func (s *Suspender) Run(ctx context.Context) error {
	for changed := s.first; ; {
		if err := worker.Await(ctx, s.env, changed); err != nil {
			return err
		}
		changed = s.fence.Changed()
		if err := s.restart(ctx); err != nil {
			return err
		}
	}
}

// restart always demotes first, because Run can miss a fence that was lifted at once.
func (s *Suspender) restart(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.leading.Leads {
		return nil
	}
	changes := []expire.Change{{Kind: expire.Leading, Term: s.leading.Term}}
	if !s.fence.Fenced() {
		changes = append(changes, s.leading)
	}
	return s.expire(ctx, changes)
}

// Unfenced is a Local that withholds its results while the member is fenced, including those of requests that the
// expire stage served before it was suspended. Callers then wait for the next leader.
type Unfenced struct {
	Local Local
	Fence *fence.Fence
}

// Renew renews a lease and returns its TTL in seconds.
func (u Unfenced) Renew(ctx context.Context, id int64) (int64, error) {
	ttl, err := u.Local.Renew(ctx, id)
	if u.Fence.Fenced() {
		return 0, expire.ErrNotPrimary
	}
	return ttl, err
}

// RenewBurst renews a prefix of ids and returns the TTLs in seconds.
func (u Unfenced) RenewBurst(ctx context.Context, ids []int64) ([]int64, error) {
	ttls, err := u.Local.RenewBurst(ctx, ids)
	if u.Fence.Fenced() {
		return nil, expire.ErrNotPrimary
	}
	return ttls, err
}

// TimeToLive returns the granted and the remaining seconds of a lease.
func (u Unfenced) TimeToLive(ctx context.Context, id int64) (granted, remaining int64, err error) {
	granted, remaining, err = u.Local.TimeToLive(ctx, id)
	if u.Fence.Fenced() {
		return 0, 0, expire.ErrNotPrimary
	}
	return granted, remaining, err
}
