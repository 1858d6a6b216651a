package rows

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"sluice/bench/load/builtin"
	"sluice/bench/load/lean"
	"sluice/bench/load/loop"
	"sluice/bench/process"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// caller makes the calls of one lean connection. Slots are its calls in flight, 0 and up.
type caller interface {
	next(slot int, due time.Time, dst []byte) (method string, msg []byte)
	answer(slot int, msg []byte) error
}

// traffic is a load of unary calls, by one of the two clients.
type traffic struct {
	conns   int
	clients int     // calls in flight, over all connections, in a closed loop
	rate    float64 // calls per second in an open loop, lean only; 0 is a closed loop
	spread  bool    // the stock client's connections go to all members of a cluster
	// One of these is set. Lean makes the caller of connection n; stock makes one call.
	lean  func(n int, g *rand.Rand) caller
	stock func(ctx context.Context, c *clientv3.Client, g *rand.Rand) error
	// beside runs along until its context ends; nil for none.
	beside func(ctx context.Context, m *Member) error
}

// openInFlight is how many calls of an open loop may be under way: more than a member that stalls for a
// second collects.
const openInFlight = 20000

// client names the generator in a cell's name.
func (t traffic) client() string {
	if t.stock != nil {
		return "stock client"
	}
	return "lean client"
}

// name describes the load for a cell's name.
func (t traffic) name(what string) string {
	if t.rate > 0 {
		return fmt.Sprintf("%s, %s", what, t.client())
	}
	return fmt.Sprintf("%s, %dx%d, %s", what, t.conns, t.clients, t.client())
}

// sample loads m and measures it.
func (t traffic) sample(ctx context.Context, m *Member, s Settings) (Sample, error) {
	var do func() (Work, error)
	if t.stock != nil {
		daemons := []*process.Daemon{m.daemon}
		if t.spread {
			daemons = m.cluster.Members
		}
		clients, err := m.stockOf(daemons, t.conns)
		if err != nil {
			return nil, err
		}
		defer closeAll(clients)
		do = func() (Work, error) { return t.driveStock(ctx, s, clients) }
	} else {
		conns, err := m.lean(ctx, t.conns)
		if err != nil {
			return nil, err
		}
		defer closeAll(conns)
		do = func() (Work, error) { return t.driveLean(ctx, s, conns) }
	}
	if t.beside == nil {
		return m.measure(ctx, do)
	}
	besides, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- t.beside(besides, m) }()
	sample, err := m.measure(ctx, do)
	cancel()
	return sample, errors.Join(err, <-ended)
}

// driveLean loads over lean connections, a goroutine for each.
func (t traffic) driveLean(ctx context.Context, s Settings, conns []*lean.Conn) (Work, error) {
	var tally loop.Tally
	start := time.Now().Add(time.Millisecond)
	err := loop.Parallel(ctx, len(conns), len(conns), func(ctx context.Context, n int) error {
		plan := loop.Plan{
			InFlight: share(t.clients, len(conns), n), Until: start.Add(s.Duration),
		}
		if s.Ops > 0 {
			plan.Calls = share(s.Ops, len(conns), n)
		}
		if t.rate > 0 {
			plan.InFlight, plan.Rate = openInFlight/len(conns), t.rate/float64(len(conns))
			plan.Start = start.Add(time.Duration(float64(n) / t.rate * 1e9))
		}
		caller := t.lean(n, rand.New(rand.NewPCG(uint64(start.UnixNano()), uint64(n))))
		_, err := conns[n].Run(ctx, lean.Load{Plan: plan, Next: caller.next, Answer: caller.answer, Tally: &tally})
		return err
	})
	return workOf(&tally), err
}

func workOf(t *loop.Tally) Work {
	return Work{Ops: t.Succeeded, Latency: &t.Latency}
}

// share is the n-th of so many nearly equal parts of a whole, at least 1.
func share(whole, parts, n int) int {
	size := whole / parts
	if n < whole%parts {
		size++
	}
	return max(size, 1)
}

// driveStock loads through the stock client, a goroutine for each call in flight.
func (t traffic) driveStock(ctx context.Context, s Settings, clients []*clientv3.Client) (Work, error) {
	began := time.Now()
	plan := loop.Plan{InFlight: t.clients, Calls: s.Ops, Until: began.Add(s.Duration)}
	if most := s.OpsPerClient * t.clients; most > 0 && (s.Ops == 0 || s.Ops > most) {
		plan.Calls = most
	}
	random := make([]*rand.Rand, t.clients)
	for slot := range random {
		random[slot] = rand.New(rand.NewPCG(uint64(began.UnixNano()), uint64(slot)))
	}
	var tally loop.Tally
	err := plan.Run(ctx, func(ctx context.Context, c loop.Call) error {
		return t.stock(ctx, clients[c.Slot%len(clients)], random[c.Slot])
	}, tally.Add)
	return workOf(&tally), err
}

// calls is a caller whose answers need no look beyond their status.
type calls func(due time.Time, dst []byte) (string, []byte)

func (c calls) next(_ int, due time.Time, dst []byte) (string, []byte) { return c(due, dst) }
func (c calls) answer(int, []byte) error                               { return nil }

// filled returns a Group's Fill that writes n keys with values of size bytes: many in a transaction, and many of those
// under way.
func filled(n, size int) func(context.Context, *Member) error {
	batch := min(100, 40<<10/(size+64)) // within a stream's window
	return func(ctx context.Context, m *Member) error {
		value, at := builtin.Noise(size), 0
		err := m.send(ctx, lean.Load{
			Plan: loop.Plan{InFlight: 16, Calls: (n + batch - 1) / batch},
			Next: func(_ int, _ time.Time, dst []byte) (string, []byte) {
				count := min(batch, n-at)
				at += count
				return methodTxn, appendPuts(dst, at-count, count, value)
			},
		})
		if err != nil {
			return fmt.Errorf("write %d keys: %w", n, err)
		}
		return nil
	}
}
