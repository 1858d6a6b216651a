package rows

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"sluice/bench/compare"
	"sluice/bench/load/lean"
	"sluice/bench/load/loop"
	"sluice/server/rpc/lockpb"
	"sluice/stages/wire"
)

// renewing is one connection whose streams each have one burst of keepalives under way. A stream's Tag is how many of
// them are not answered.
type renewing struct {
	t             *compare.Trial
	conn          *lean.Conn
	leases, burst int
	plan          loop.Plan // its InFlight is the number of streams
	tally         *loop.Tally

	began   int
	waiting int // streams
	msg     []byte
}

func (r *renewing) run() {
	r.conn.Handle(r)
	for range r.plan.InFlight {
		r.renew(r.conn.Open(methodKeepAlive))
	}
	for r.waiting > 0 {
		r.t.Check(r.conn.Poll(time.Time{}))
	}
}

func (r *renewing) renew(s *lean.Stream) {
	due, ok := r.plan.Due(r.began, time.Now())
	if !ok {
		return
	}
	r.began += r.burst
	r.waiting++
	s.Since, s.Tag = due.UnixNano(), r.burst
	for range r.burst {
		r.msg = wire.AppendIntField(r.msg[:0], 1, leaseID(rand.IntN(r.leases)))
		r.t.Check(r.conn.Send(s, r.msg, false))
	}
}

// Message checks that the lease lives, and after the last of a burst renews others.
func (r *renewing) Message(s *lean.Stream, msg []byte) error {
	r.tally.Add(loop.Outcome{Call: loop.Call{Due: time.Unix(0, s.Since)}, Ended: time.Now()})
	ttl, err := dig(msg, 3)
	r.t.Check(err)
	r.t.Require(ttl > 0, "a renewed lease has no time to live")
	if s.Tag--; s.Tag == 0 {
		r.waiting--
		r.renew(s)
	}
	return nil
}

// Ended says that a stream is over, which it should not be.
func (r *renewing) Ended(_ *lean.Stream, err error) error {
	return fmt.Errorf("a keepalive stream ended: %w", err)
}

// keepAlive renews random leases over many streams, burst at a time on each.
func keepAlive(s settings, leases, connections, streams, burst int) cell {
	name := fmt.Sprintf("keepalive of %s leases, %d streams on %d connections", thousands(leases), streams, connections)
	if burst > 1 {
		name += fmt.Sprintf(", %d at once", burst)
	}
	load := traffic{inFlight: streams, duration: s.duration, calls: s.ops}
	return newCell(name+", lean client", "keepalive", func(t *compare.Trial) {
		conns := dial(t, t.Targets, connections)
		measureCalls(t, func() *sent {
			calls := &sent{began: time.Now()}
			t.Parallel(connections, connections, func(n int) {
				plan := load.plan(calls.began, connections, n)
				(&renewing{t: t, conn: conns[n], leases: leases, burst: burst, plan: plan, tally: &calls.Tally}).run()
			})
			return calls
		})
	}, CPU)
}

// expiry lets leases run out at once, with a key each, under puts at a low fixed rate, whose latency is
// measured. The wall time is from when the last lease is due until the last key is gone.
func expiry(s settings, leases int) cell {
	puts := keyCalls{keys: 1000, valueBytes: 256}.steady(4, 1000)
	puts.duration = max(s.duration, 2*time.Second)
	ttl := 4 + int64(leases/1500) // long enough to grant all of them before the first one is over
	life := time.Duration(ttl) * time.Second
	return newCell(thousands(leases)+" leases expire at once, 1000 puts/s beside", "lease", func(t *compare.Trial) {
		c, began := connect(t, t.Targets[0]), time.Now()
		grantAll(t, 64, leases, ttl)
		sendAll(t, 64, leases, methodPut, func(dst []byte, i int) []byte {
			put := wire.PutRequest{Key: fmt.Appendf(nil, "/leased/%06d", i), Value: []byte("v"), Lease: leaseID(i)}
			return put.Append(dst)
		})
		due := time.Now().Add(life)
		t.Sleep(time.Until(began.Add(life)))
		send := puts.open(t)
		measure(t, func() int {
			var writes *sent
			wait := t.Go(func() { writes = send() })
			gone := t.Await(5*time.Minute, 50*time.Millisecond, func() bool { return c.count("/leased/") == 0 })
			t.Require(gone, "leases did not expire in 5 minutes")
			t.Add(Wall, float64(time.Since(due).Milliseconds()))
			wait()
			addLatency(t, &writes.Latency)
			return leases
		})
	}).slow()
}

// lockCell has one client take a free lock with the first lease, and release it.
func lockCell(s settings) cell {
	return calls{settings: s, name: "lock and unlock", op: "lock and unlock", stockCall: func(c client) {
		locks := lockpb.NewLockClient(c.ActiveConnection())
		held, err := locks.Lock(c.t, &lockpb.LockRequest{Name: []byte("/lock"), Lease: leaseID(0)})
		c.t.Check(err)
		_, err = locks.Unlock(c.t, &lockpb.UnlockRequest{Key: held.Key})
		c.t.Check(err)
	}}.stock(1, 1, P50).long()
}

// W10: leases.
func leases(s settings) []cell {
	n, lock := s.size(10_000), lockCell(s)
	alive := func(t *compare.Trial) { grantAll(t, 64, n, 36000) }
	return slices.Concat(
		on(member(alive),
			keepAlive(s, n, 8, 64, 1), s.guardedPuts("leases of 1000 nodes, guarded put 400 B", 10, 100, 1000, 400), lock),
		on(s.three(alive), keepAlive(s, n, 2, 2, 1000).at(follower).long(), lock.at(leader), lock.at(follower)),
		on(member(nil), expiry(s, n)))
}
