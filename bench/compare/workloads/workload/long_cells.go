package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/internal/sleep"
)

// shortPuts and shortGets are the calls whose latency long work must not raise.
func shortPuts(conns, clients int) traffic {
	value := noise(256)
	return traffic{conns: conns, clients: clients, lean: func(_ int, g *rand.Rand) caller {
		var key []byte
		return calls(func(_ time.Time, dst []byte) (string, []byte) {
			key = appendKey(key[:0], shortFirst+g.IntN(shortKeys))
			return methodPut, appendPut(dst, key, value, 0)
		})
	}}
}

func shortGets(conns, clients int) traffic {
	return traffic{conns: conns, clients: clients, lean: func(_ int, g *rand.Rand) caller {
		var key []byte
		return calls(func(_ time.Time, dst []byte) (string, []byte) {
			key = appendKey(key[:0], shortFirst+g.IntN(shortKeys))
			return methodRange, appendGet(dst, key, false)
		})
	}}
}

// shortMix is both, to find the peak.
func shortMix(conns, clients int) traffic {
	puts, gets := shortPuts(conns, clients), shortGets(conns, clients)
	return traffic{conns: conns, clients: clients, lean: func(n int, g *rand.Rand) caller {
		put, get := puts.lean(n, g), gets.lean(n, g)
		return calls(func(due time.Time, dst []byte) (string, []byte) {
			if g.IntN(2) == 0 {
				return put.next(0, due, dst)
			}
			return get.next(0, due, dst)
		})
	}}
}

// catchingUp opens a watcher from the first revision, again each time that it has received n events.
func catchingUp(n int) func(ctx context.Context, m *Member, begin func()) error {
	w := watch{
		conns: 1, streams: 1, perStream: 1, revision: 1, polite: true,
		of: func(int) (string, string) { return key(0), key(shortFirst) },
	}
	return func(ctx context.Context, m *Member, begin func()) error {
		for ctx.Err() == nil {
			crowd, err := m.join(ctx, w)
			if err != nil {
				return ended(ctx, err)
			}
			begin()
			err = crowd.wait(ctx, &crowd.events, int64(n))
			crowd.leave()
			if err != nil {
				return ended(ctx, err)
			}
		}
		return nil
	}
}

// compacting forgets the history up to the revision that last returns.
func compacting(last func() int64) func(ctx context.Context, m *Member, begin func()) error {
	return func(ctx context.Context, m *Member, begin func()) error {
		clients, err := m.stock(1)
		if err != nil {
			return err
		}
		defer closeAll(clients)
		begin()
		_, err = clients[0].Compact(ctx, last(), clientv3.WithCompactPhysical())
		return err
	}
}

func defragmenting(ctx context.Context, m *Member, begin func()) error {
	clients, err := m.stock(1)
	if err != nil {
		return err
	}
	defer closeAll(clients)
	begin()
	_, err = clients[0].Defragment(ctx, m.daemon.Client)
	return err
}

// expiring grants n leases with a key each and begins when all of them are due.
func expiring(n int) func(ctx context.Context, m *Member, begin func()) error {
	ttl := 5 + int64(n/1000) // long enough to grant all of them before the first one is over
	return func(ctx context.Context, m *Member, begin func()) error {
		clients, err := m.stock(1)
		if err != nil {
			return err
		}
		defer closeAll(clients)
		first := time.Now()
		if err := grant(ctx, m, n, ttl, true); err != nil {
			return err
		}
		due := first.Add(time.Duration(ttl) * time.Second)
		if time.Now().After(due) {
			return fmt.Errorf("%d leases were not granted within their life of %d s", n, ttl)
		}
		if err := sleep.OrError(ctx, time.Until(due)); err != nil {
			return err
		}
		begin()
		_, err = awaitGone(ctx, clients[0])
		return err
	}
}

// LongWork is the id of the family of short calls beside long work.
const LongWork = "LONG"

// LONG: short calls beside long work.
func longWork(s Settings) Family {
	p := &peaks{s: s, byName: map[string]float64{}, traffic: shortMix(8, 64)}
	keys, revisions, leases := s.Size(300_000), s.Size(500_000), s.Size(10_000)
	const large = 10 << 10
	file := s.Size(1 << 30)
	group := func(data func(ctx context.Context, m *Member) error, works ...long) Group {
		g := Group{Fill: func(ctx context.Context, m *Member) error {
			if err := fill(ctx, m, shortFirst, shortKeys, 256); err != nil || data == nil {
				return err
			}
			return data(ctx, m)
		}}
		for _, l := range works {
			g.Cells = append(g.Cells, Cell{
				Name: l.name, Op: "call", Alone: true,
				Gates: []Gate{
					{Metric: PutSlower99, Limit: 1.5, Absolute: true}, {Metric: GetSlower99, Limit: 1.5, Absolute: true},
				},
				Run: func(ctx context.Context, m *Member) (Sample, error) { return l.run(ctx, m, s, p) },
			})
		}
		return g
	}
	last := int64(0)
	write := func(ctx context.Context, m *Member) (err error) { last, err = history(ctx, m, revisions); return err }
	list := rangeQuery{key: key(0), end: key(keys)}.append(nil)
	title := "short calls beside long work, at 40 % of the member's own peak"
	return Family{ID: LongWork, Title: title, Asked: true, Groups: []Group{
		group(filled(keys, 256),
			long{name: "nothing", work: idling, loops: true},
			long{name: fmt.Sprintf("LIST of %s keys, looping", thousands(keys)), work: again(methodRange, list), loops: true},
			long{name: "snapshot downloads, looping", work: again(methodSnapshot, nil), loops: true},
		),
		group(write,
			long{
				name: fmt.Sprintf("a watcher catching up from %s revisions back, looping", thousands(revisions)),
				work: catchingUp(revisions), loops: true,
			},
			long{
				name:   fmt.Sprintf("compaction of %s revisions", thousands(revisions)),
				before: write, work: compacting(func() int64 { return last }),
			},
		),
		group(filled(file/large, large), long{
			name: fmt.Sprintf("defragmentation of a file of %d MB", file>>20), work: defragmenting,
		}),
		group(nil, long{name: fmt.Sprintf("%s leases expire at once", thousands(leases)), work: expiring(leases)}),
	}}
}

// idling does nothing: how far two quiet phases differ.
func idling(ctx context.Context, _ *Member, begin func()) error {
	begin()
	<-ctx.Done()
	return nil
}
