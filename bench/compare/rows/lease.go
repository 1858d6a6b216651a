package rows

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"sluice/bench/load/lean"
	"sluice/bench/load/loop"
	"sluice/internal/sleep"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
)

// leaseID numbers leases from 1; set by the client, so that no answer has to be remembered.
func leaseID(n int) int64 { return int64(n) + 1 }

// grant makes n leases over one connection; with keys, each has one attached.
func grant(ctx context.Context, m *Member, n int, ttl int64, keys bool) error {
	conns, err := m.lean(ctx, 1)
	if err != nil {
		return err
	}
	defer closeAll(conns)
	at := 0
	granting := func(_ int, _ time.Time, dst []byte) (string, []byte) {
		at++
		return methodGrant, appendInt(appendInt(dst, 1, ttl), 2, leaseID(at-1))
	}
	plan := loop.Plan{InFlight: 64, Calls: n}
	if _, err = conns[0].Run(ctx, lean.Load{Plan: plan, Next: granting}); err != nil || !keys {
		return err
	}
	at = 0
	attaching := func(_ int, _ time.Time, dst []byte) (string, []byte) {
		at++
		return methodPut, appendPut(dst, fmt.Appendf(nil, "/leased/%06d", at), []byte("v"), leaseID(at-1))
	}
	_, err = conns[0].Run(ctx, lean.Load{Plan: plan, Next: attaching})
	return err
}

// renewing is one connection whose streams each have one burst of keepalives under way. A stream's Tag is how many of
// them are not answered.
type renewing struct {
	conn          *lean.Conn
	g             *rand.Rand
	leases, burst int
	plan          loop.Plan
	tally         *loop.Tally

	began   int
	waiting int // streams
	msg     []byte
}

func (r *renewing) run(ctx context.Context, streams int) error {
	stop := context.AfterFunc(ctx, func() { r.conn.Close() })
	defer stop()
	r.conn.Handle(r)
	for range streams {
		if err := r.renew(r.conn.Open(methodKeepAlive)); err != nil {
			return err
		}
	}
	for r.waiting > 0 {
		if err := r.conn.Poll(time.Time{}); err != nil {
			return err
		}
	}
	return nil
}

func (r *renewing) renew(s *lean.Stream) error {
	due, ok := r.plan.Due(r.began, time.Now())
	if !ok {
		return nil
	}
	r.began += r.burst
	r.waiting++
	s.Since, s.Tag = due.UnixNano(), r.burst
	for range r.burst {
		r.msg = appendInt(r.msg[:0], 1, leaseID(r.g.IntN(r.leases)))
		if err := r.conn.Send(s, r.msg, false); err != nil {
			return err
		}
	}
	return nil
}

// Message checks that the lease lives, and after the last of a burst renews others.
func (r *renewing) Message(s *lean.Stream, msg []byte) error {
	r.tally.Add(loop.Outcome{Call: loop.Call{Due: time.Unix(0, s.Since)}, Ended: time.Now()})
	ttl, err := dig(msg, 3)
	if err != nil {
		return err
	}
	if ttl <= 0 {
		return fmt.Errorf("a lease was renewed for %d s", ttl)
	}
	if s.Tag--; s.Tag > 0 {
		return nil
	}
	r.waiting--
	return r.renew(s)
}

// Ended says that a stream is over, which it should not be.
func (r *renewing) Ended(_ *lean.Stream, err error) error {
	return fmt.Errorf("a keepalive stream ended: %w", err)
}

// keepAlive renews random leases over many streams, burst at a time on each.
func keepAlive(s Settings, leases, connections, streams, burst int) Cell {
	run := func(ctx context.Context, m *Member) (Sample, error) {
		conns, err := m.lean(ctx, connections)
		if err != nil {
			return nil, err
		}
		defer closeAll(conns)
		return m.measure(ctx, func() (Work, error) {
			var tally loop.Tally
			until := time.Now().Add(s.Duration)
			err := loop.Parallel(ctx, len(conns), len(conns), func(ctx context.Context, n int) error {
				r := &renewing{
					conn: conns[n], g: rand.New(rand.NewPCG(uint64(n), 5)), leases: leases, burst: burst,
					plan: loop.Plan{Until: until}, tally: &tally,
				}
				if s.Ops > 0 {
					r.plan.Calls = share(s.Ops, len(conns), n)
				}
				return r.run(ctx, share(streams, len(conns), n))
			})
			return workOf(&tally), err
		})
	}
	shape := fmt.Sprintf("%d streams on %d connections", streams, connections)
	if burst > 1 {
		shape += fmt.Sprintf(", %d at once", burst)
	}
	return Cell{
		Name: fmt.Sprintf("keepalive of %s leases, %s, lean client", thousands(leases), shape),
		Op:   "keepalive", Main: []Metric{CPU}, Run: run,
	}
}

// expiry lets leases run out at once, with a key each, under puts at a low fixed rate, whose latency is
// measured. The wall time is from when the last lease is due until the last key is gone.
func expiry(s Settings, leases int) Cell {
	puts := putTraffic(4, 0, 1000, 256)
	puts.rate = 1000
	ttl := 4 + int64(leases/1500) // long enough to grant all of them before the first one is over
	life := time.Duration(ttl) * time.Second
	run := func(ctx context.Context, m *Member) (Sample, error) {
		clients, err := m.stock(1)
		if err != nil {
			return nil, err
		}
		defer closeAll(clients)
		began := time.Now()
		if err := grant(ctx, m, leases, ttl, true); err != nil {
			return nil, err
		}
		granted := time.Now()
		if err := sleep.OrError(ctx, time.Until(began.Add(life))); err != nil {
			return nil, err
		}
		conns, err := m.lean(ctx, puts.conns)
		if err != nil {
			return nil, err
		}
		defer closeAll(conns)
		var gone time.Time
		sample, err := m.measure(ctx, func() (Work, error) {
			writing := s
			writing.Duration, writing.Ops = max(s.Duration, 2*time.Second), 0
			var writer errgroup.Group
			var work Work
			writer.Go(func() (err error) {
				work, err = puts.driveLean(ctx, writing, conns)
				return err
			})
			var err error
			gone, err = awaitGone(ctx, clients[0])
			err = cmp.Or(err, writer.Wait())
			return Work{Ops: leases, Latency: work.Latency}, err
		})
		if err != nil {
			return nil, err
		}
		delete(sample, Rate)
		sample[Wall] = float64(gone.Sub(granted.Add(life)).Milliseconds())
		return sample, nil
	}
	return Cell{
		Name: fmt.Sprintf("%s leases expire at once, 1000 puts/s beside", thousands(leases)), Op: "lease",
		Alone: true, Run: run,
	}
}

// awaitGone waits until no leased key is left.
func awaitGone(ctx context.Context, c *clientv3.Client) (time.Time, error) {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for began := time.Now(); time.Since(began) < 5*time.Minute; {
		got, err := c.Get(ctx, "/leased/", clientv3.WithPrefix(), clientv3.WithCountOnly())
		if err != nil {
			return time.Time{}, err
		}
		if got.Count == 0 {
			return time.Now(), nil
		}
		select {
		case <-ctx.Done():
			return time.Time{}, ctx.Err()
		case <-tick.C:
		}
	}
	return time.Time{}, fmt.Errorf("leases did not expire in 5 minutes")
}

// W10: leases.
func leases(s Settings) Family {
	n := s.Size(10_000)
	alive := func(ctx context.Context, m *Member) error { return grant(ctx, m, n, 36000, false) }
	return Family{ID: "W10", Title: "leases", Groups: []Group{
		{Fill: alive, Cells: []Cell{
			keepAlive(s, n, 8, 64, 1),
			guardedTraffic(10, 100, 1000, 400).cell(s, "leases of 1000 nodes, guarded put 400 B", "transaction"),
			lockCell(s),
		}},
		{Members: clusterMembers, Fill: alive, Cells: []Cell{
			keepAlive(s, n, 2, 2, 1000).at(false).long(), lockCell(s).at(true), lockCell(s).at(false),
		}},
		{Cells: []Cell{expiry(s, n)}},
	}}
}
