package simulation

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
)

// leaseHabit is how a client keeps its leases. In each period it renews all of them once. It repeats a failed call only
// after a new login: as in etcd, a member that has restarted or received a snapshot lacks the older simple tokens.
type leaseHabit struct {
	count       int
	ttl, period time.Duration
	streamed    bool // it sends many renewals on one stream, instead of opening one for each
}

const (
	renewalTimeout = time.Second
	// renewalSlack is what a period leaves of the TTL, beside the time that a round takes, for a change of leader.
	renewalSlack = 3 * time.Second
	// keyedLeases is how many leases of a client have a key, by which the observer sees when they end.
	keyedLeases = 10
)

func drawLeaseHabit(d dice) leaseHabit {
	h := leaseHabit{count: pick(d, scale(d, 2, 20), scale(d, 500, 3000)), streamed: d.chance(0.3)}
	h.ttl = time.Duration(pick(d, 5+d.IntN(15), 20+d.IntN(5), 20+d.IntN(10), 20+d.IntN(20))) * time.Second
	h.period = (h.ttl - renewalSlack) * time.Duration(30+d.IntN(60)) / 100
	h.count = min(h.count, int(150*h.period.Seconds()))
	return h
}

// delayMax is the network delay up to which a round fits the period and the TTL. On any route, a renewal takes at most
// three round trips. On a stream, etcd still forwards one renewal at a time, and so does Sluice over JSON.
func (h leaseHabit) delayMax() time.Duration {
	batchDelays := time.Duration(3 + 3*h.batch())
	round := min(h.period, h.ttl-renewalSlack-h.period) / time.Duration(1+h.count/h.batch())
	return min(round, renewalTimeout) / batchDelays
}

// batch is how many renewals the client sends before it waits for their responses.
func (h leaseHabit) batch() int {
	if h.streamed {
		return 200
	}
	return 1
}

func (h leaseHabit) String() string {
	return fmt.Sprintf("a client renews %d leases of %v every %v; on a stream: %t",
		h.count, h.ttl, round(h.period), h.streamed)
}

// lease is what a client knows about one of its leases.
type lease struct {
	id      int64
	key     string    // may be empty
	renewed time.Time // when the last acknowledged grant or renewal was sent
	until   time.Time // what that has promised
	excused bool      // a renewal has failed since then, while some member was unwell
}

func (s *sim) startLeases(ctx context.Context, running *sync.WaitGroup) {
	for id, habit := range s.leases {
		name := fmt.Sprint("lease client ", id)
		h := &leaseHolder{sim: s, leaseHabit: habit, route: s.newClient(name), dice: s.dice("%s", name)}
		running.Go(func() { h.run(ctx) })
	}
}

type leaseHolder struct {
	leaseHabit
	sim       *sim
	route     *route
	dice      dice
	leases    []*lease
	abandoned []*lease
	delayed   time.Duration // by excused timeouts, in this round and the last
}

func (h *leaseHolder) run(ctx context.Context) {
	for began := time.Now(); ctx.Err() == nil; began = time.Now() {
		before := h.delayed
		granted := make(chan []*lease, 1)
		go func(n int) { granted <- h.grant(ctx, n) }(h.count - len(h.leases))
		for batch := range slices.Chunk(slices.Clone(h.leases), h.batch()) {
			h.renew(ctx, batch)
		}
		i := slices.IndexFunc(h.leases, func(l *lease) bool { return l.key != "" })
		if i >= 0 && h.dice.chance(0.5) {
			h.abandoned, h.leases = append(h.abandoned, h.leases[i]), slices.Delete(h.leases, i, i+1)
		}
		h.leases, h.delayed = append(h.leases, <-granted...), h.delayed-before
		sleep(ctx, h.period-time.Since(began))
	}
	h.checkAbandoned()
}

// grant returns up to n new leases, within a time that does not delay the next round.
func (h *leaseHolder) grant(ctx context.Context, n int) []*lease {
	ctx, cancel := context.WithTimeout(ctx, h.period)
	defer cancel()
	leases, c := make([]*lease, n), h.route.anyMember()
	var grants errgroup.Group
	grants.SetLimit(200)
	for i := range leases {
		grants.Go(func() error {
			if ctx.Err() == nil {
				leases[i] = h.sim.grant(ctx, c, h.ttl, i < keyedLeases)
			}
			return nil
		})
		if i == 0 { // a client logs in once, and does not flood a member that refuses
			_ = grants.Wait()
		}
		if leases[0] == nil {
			break
		}
	}
	_ = grants.Wait()
	return slices.DeleteFunc(leases, func(l *lease) bool { return l == nil })
}

// grant returns a new lease, or nil.
func (s *sim) grant(ctx context.Context, c conn, ttl time.Duration, keyed bool) *lease {
	sent := time.Now()
	granted, err := pb.NewLeaseClient(c).LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: int64(ttl.Seconds())})
	if err != nil {
		return nil
	}
	l := &lease{id: granted.ID, renewed: sent, until: sent.Add(ttl)}
	if keyed {
		key := fmt.Sprintf("%slease/%x", observedPrefix, l.id)
		if _, err := pb.NewKVClient(c).Put(ctx, &pb.PutRequest{Key: []byte(key), Lease: l.id}); err == nil {
			l.key = key
		}
	}
	return l
}

// renew sends one batch of renewals, and forgets the leases that are lost.
func (h *leaseHolder) renew(ctx context.Context, batch []*lease) {
	s, sent := h.sim, time.Now()
	var ttls map[int64]int64
	var called *node
	err := within(ctx, renewalTimeout, func(ctx context.Context) error {
		return h.route.usual(func(c conn) (err error) {
			called = h.route.current
			if ttls, err = keepAlive(ctx, c, batch); c.login.loginHelps(err) {
				ttls, err = keepAlive(ctx, c, batch)
			}
			return err
		})
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil && len(batch) > 1 {
		s.note("%d of %d renewals through %s fail: %v", len(batch)-len(ttls), len(batch), called, err)
	}
	if err != nil && time.Since(sent) >= renewalTimeout && h.excusesRenewal(called) {
		h.delayed += renewalTimeout
	}
	for _, l := range batch {
		switch ttl, answered := ttls[l.id]; {
		case !answered:
			l.excused = l.excused || h.excusesRenewal(called)
		case ttl > 0:
			l.renewed, l.until, l.excused = sent, sent.Add(time.Duration(ttl)*time.Second), false
			s.count(countRenewals, 1)
		default:
			l.excused = l.excused || h.delayed >= renewalSlack-renewalTimeout
			s.judgeLoss(l)
			h.leases = slices.DeleteFunc(h.leases, func(x *lease) bool { return x == l })
		}
	}
}

// keepAlive renews leases on a new stream, and returns the TTLs that have come back.
func keepAlive(ctx context.Context, c conn, leases []*lease) (map[int64]int64, error) {
	ttls := map[int64]int64{}
	stream, err := pb.NewLeaseClient(c).LeaseKeepAlive(ctx)
	if err != nil {
		return nil, err
	}
	for _, l := range leases {
		_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: l.id}) // Recv returns the error
	}
	for range leases {
		response, err := stream.Recv()
		if err != nil {
			return ttls, err
		}
		ttls[response.ID] = response.TTL
	}
	return ttls, nil
}

// excusesRenewal reports whether etcd might have failed a renewal now too.
func (h *leaseHolder) excusesRenewal(called *node) bool {
	s := h.sim
	unwell := slices.ContainsFunc(s.nodes, func(n *node) bool {
		return n.troubles > 0 || n.leaving || !n.voter && h.route.kind == throughProxy
	})
	return unwell || !called.voter || called.retired || time.Since(s.health.unwellAt) < outageMax || s.health.alarm()
}

// judgeLoss fails the run if a lease has ended before its time, or although etcd would have kept it.
func (s *sim) judgeLoss(l *lease) {
	s.count(countLosses, 1)
	s.checkNotEarly(l, time.Now())
	if !l.excused && !s.disturbedSince(l.renewed.Add(-outageMax)) {
		s.fail(leaseLives, "lease %x is lost. It was last renewed at %s, and no fault has delayed its client since",
			l.id, s.at(l.renewed))
	}
}

// checkNotEarly takes a time by which the lease had ended.
func (s *sim) checkNotEarly(l *lease, ended time.Time) {
	if seen := s.observed.deletedAt[l.key]; !seen.IsZero() {
		ended = seen
	}
	if ended.Before(l.until) {
		s.fail(leaseLives, "lease %x had ended by %s, although its renewal at %s promised it until %s",
			l.id, s.at(ended), s.at(l.renewed), s.at(l.until))
	}
}

// checkAbandoned waits for the end of the leases that the client has stopped renewing.
func (h *leaseHolder) checkAbandoned() {
	s, deadline := h.sim, time.Now().Add(h.ttl+outageMax)
	for _, l := range h.abandoned {
		for ended := false; !ended; {
			s.locked(func() { ended = !s.observed.deletedAt[l.key].IsZero() })
			if !ended && time.Now().After(deadline) {
				s.fail(leaseEnds, "lease %x still has its key. It was last renewed at %s", l.id, s.at(l.renewed))
			} else if !ended {
				time.Sleep(time.Second)
			}
		}
		s.locked(func() { s.checkNotEarly(l, time.Now()) })
	}
}
