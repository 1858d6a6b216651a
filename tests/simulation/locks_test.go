package simulation

import (
	"context"
	"fmt"
	"sync"
	"time"

	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/lockpb"
)

const (
	lockName = "/lock"
	lockTTL  = 20 * time.Second
	// abandonedCallMax is when a call that its client no longer waits for, but has not cancelled, times out.
	abandonedCallMax = 30 * time.Second
)

// contender takes a lock or wins an election again and again, with the same lease for as long as that lives. It repeats
// each call through any member until it succeeds.
type contender struct {
	sim      *sim
	name     string
	route    *route
	dice     dice
	elects   bool          // it uses Campaign and Resign
	cancels  bool          // the earlier attempt, when it repeats a call
	patience time.Duration // before it repeats a call
	holds    time.Duration // at most

	// Guarded by sim.mu.
	lease     *lease
	heldSince time.Time // zero unless it believes that it holds the lock
}

func (s *sim) startContenders(ctx context.Context, running *sync.WaitGroup) {
	var all []*contender
	elects := s.dice("contenders").chance(0.25)
	for id := range s.contenders {
		name := fmt.Sprint("contender ", id)
		d := s.dice("%s", name)
		s.locked(func() { s.servedAt[lockName] = time.Now() })
		all = append(all, &contender{
			sim: s, name: name, route: s.newClient(name), dice: d, elects: elects, cancels: d.chance(0.4),
			patience: 10*(s.commit+s.delay) + scale(d, 200*time.Millisecond, 2*time.Second),
			holds:    scale(d, 100*time.Millisecond, time.Second),
		})
	}
	for _, c := range all {
		running.Go(func() {
			for sleep(ctx, retryPause) {
				c.session(ctx, all)
			}
		})
	}
}

// session contends for as long as one lease lives.
func (c *contender) session(ctx context.Context, all []*contender) {
	var l *lease
	_ = within(ctx, attemptTimeout, func(ctx context.Context) error {
		l = c.sim.grant(ctx, c.route.anyMember(), lockTTL, false)
		return nil
	})
	if l == nil {
		return
	}
	c.sim.locked(func() { c.lease = l })
	ctx, lost := context.WithCancel(ctx)
	defer lost()
	go c.renew(ctx, l, lost)
	for sleep(ctx, upTo(c.dice, c.holds/2)) {
		release, ok := repeat(ctx, c, func(ctx context.Context, via conn) (releaser, error) {
			return c.acquire(ctx, via, l)
		})
		if !ok {
			return
		}
		c.sim.locked(func() { c.begin(all) })
		sleep(ctx, upTo(c.dice, c.holds))
		c.sim.locked(func() { c.heldSince = time.Time{} })
		repeat(ctx, c, func(ctx context.Context, via conn) (struct{}, error) { return struct{}{}, release(ctx, via) })
	}
}

func (c *contender) renew(ctx context.Context, l *lease, lost func()) {
	for sleep(ctx, 2*time.Second) {
		sent := time.Now()
		_ = within(ctx, renewalTimeout, func(ctx context.Context) error {
			ttls, err := keepAlive(ctx, c.route.anyMember(), []*lease{l})
			if err == nil && ttls[l.id] <= 0 {
				lost()
			} else if err == nil {
				c.sim.locked(func() { l.until = sent.Add(time.Duration(ttls[l.id]) * time.Second) })
			}
			return err
		})
	}
}

// releaser ends one hold.
type releaser func(context.Context, conn) error

func (c *contender) acquire(ctx context.Context, via conn, l *lease) (releaser, error) {
	if c.elects {
		won, err := electionpb.NewElectionClient(via).Campaign(ctx,
			&electionpb.CampaignRequest{Name: []byte(lockName), Lease: l.id})
		return func(ctx context.Context, via conn) error {
			_, err := electionpb.NewElectionClient(via).Resign(ctx, &electionpb.ResignRequest{Leader: won.Leader})
			return err
		}, err
	}
	held, err := lockpb.NewLockClient(via).Lock(ctx, &lockpb.LockRequest{Name: []byte(lockName), Lease: l.id})
	return func(ctx context.Context, via conn) error {
		_, err := lockpb.NewLockClient(via).Unlock(ctx, &lockpb.UnlockRequest{Key: held.Key})
		return err
	}, err
}

// begin fails the run if another contender holds the lock, while the leases of both are known to live.
func (c *contender) begin(all []*contender) {
	s, now := c.sim, time.Now()
	for _, other := range all {
		if !other.heldSince.IsZero() && other.lease.until.After(now) && c.lease.until.After(now) {
			s.fail(oneHolder, "%v gets the lock, which %v has held since %s", c, other, s.at(other.heldSince))
		}
	}
	c.heldSince, s.servedAt[lockName] = now, now
	s.count(countHolds, 1)
}

func (c *contender) String() string {
	return fmt.Sprintf("%s (%s, lease %x, cancels %t, elects %t)", c.name, c.route.kind, c.lease.id, c.cancels, c.elects)
}

// repeat starts attempts until the newest one succeeds or ctx ends.
func repeat[T any](
	ctx context.Context, c *contender, attempt func(context.Context, conn) (T, error),
) (result T, ok bool) {
	for ; ctx.Err() == nil; sleep(ctx, retryPause/4) {
		call, cancel := context.WithTimeout(ctx, abandonedCallMax)
		via, done := c.route.anyMember(), make(chan T, 1)
		go func() {
			defer cancel()
			defer close(done)
			if result, err := attempt(call, via); err == nil {
				done <- result
			}
		}()
		select {
		case result, ok = <-done:
		case <-time.After(c.patience):
		}
		if ok {
			return result, true
		}
		if c.cancels {
			cancel()
		}
	}
	return result, false
}
