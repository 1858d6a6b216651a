package persist

import (
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice/runtime/bubble"
	"sluice/stages/persist/wal/fault"
)

func TestIndependentWritesShareSyncsWhileThatPays(t *testing.T) {
	// A write comes every millisecond, and two periods measure that rate first.
	const writes, measured = 5000, 1000
	for name, c := range map[string]struct {
		linger      time.Duration
		commitLag   uint64 // entries
		least, most int64  // syncs
	}{
		"by default":     {LingerDefault, groupEntries, writes / groupEntries, measured + 10 + (writes-measured)/groupEntries},
		"without linger": {0, groupEntries, writes, writes},
		// Three periods of trials save less than a quarter of the syncs.
		"when other members commit first": {LingerDefault, 1, writes * 3 / 4, writes},
	} {
		var syncs atomic.Int64
		bubble.Test(t, func(t *testing.T) {
			begin := time.Now()
			r := start(t, t.Context(), fault.New(), 100, func() int64 { return int64(time.Since(begin)) })
			r.stage.SetLinger(c.linger)
			r.put(t, appendOf(1, groupEntries, 0, 0))
			synctest.Wait()
			r.disk.Before(func(op fault.Op) error {
				if op.Kind == fault.Sync {
					syncs.Add(1)
					time.Sleep(400 * time.Microsecond)
				}
				return nil
			})
			for index := uint64(groupEntries + 1); index <= groupEntries+writes; index++ {
				r.put(t, appendOf(index, index, index-c.commitLag, 0))
				time.Sleep(time.Millisecond)
			}
			time.Sleep(LingerDefault)
			if last := r.acks.sum().LastIndex; last != groupEntries+writes {
				t.Errorf("%s: entry %d is acknowledged, want all %d", name, last, groupEntries+writes)
			}
			if n := syncs.Load(); n < c.least || n > c.most {
				t.Errorf("%s: %d syncs, want %d to %d", name, n, c.least, c.most)
			}
			r.stop(t)
		})
	}
}

func TestMembersMeasureTheRateAgainAtTheSameIndex(t *testing.T) {
	const ms = time.Millisecond
	for _, joined := range []uint64{1000, 7777} {
		var g grouping
		for last := joined; last < rateEntries+2000; last++ {
			now := int64(last) * int64(ms)
			g.synced(1, last, ms, now)
			g.crowded, g.crowdedAt = true, now
			waits, measuring := g.wait(now, LingerDefault) > 0, last >= rateEntries && last < rateEntries+500
			if waits {
				g.waited(true)
			}
			if last >= joined+1000 && waits == measuring {
				t.Fatalf("a member that joined at %d: waiting after entry %d is %t", joined, last, waits)
			}
		}
	}
}

// groupLoad is a load on a simulated log that has just seen a crowd.
type groupLoad struct {
	seed    uint64
	sync    time.Duration
	rate    float64         // of independent writes, a second
	clients []time.Duration // that each write again so long after their response
	join    time.Duration   // when the clients begin
}

// groupResult counts what happened in 20 seconds after the clients began.
type groupResult struct{ syncs, entries, waits int }

func (l groupLoad) run(limit time.Duration) (result groupResult) {
	const origin, independent = -time.Hour, -1 // the clock's origin is arbitrary
	type write struct {
		at     time.Duration
		client int
	}
	var due []write // in order
	add := func(at time.Duration, client int) {
		i, _ := slices.BinarySearchFunc(due, at, func(w write, at time.Duration) int { return int(w.at - at) })
		due = slices.Insert(due, i, write{at, client})
	}
	random := rand.New(rand.NewPCG(l.seed, 0))
	var now, next time.Duration // next is the time of the last independent write in due
	var g grouping
	last := uint64(groupEntries)
	g.synced(groupEntries, last, l.sync, int64(origin))
	for client := range l.clients {
		add(l.join+time.Duration(client)*l.sync/2, client)
	}
	arrived := func() int {
		for l.rate > 0 && next <= now+limit {
			next += time.Duration(random.ExpFloat64() / l.rate * float64(time.Second))
			add(next, independent)
		}
		if i := slices.IndexFunc(due, func(w write) bool { return w.at > now }); i >= 0 {
			return i
		}
		return len(due)
	}
	for now < l.join+20*time.Second {
		arrived()
		now = max(now, due[0].at)
		wait, want := g.wait(int64(origin+now), limit), groupFrom(last+1)
		if arrived(); len(due) >= want {
			wait = min(wait, due[want-1].at-now)
		}
		if wait > 0 {
			now += wait
			g.waited(arrived() >= want)
		}
		n := arrived()
		batch := slices.Clone(due[:n])
		due, now, last = due[n:], now+l.sync, last+uint64(n)
		g.synced(n, last, l.sync, int64(origin+now))
		for _, w := range batch {
			if w.client != independent {
				add(now+l.clients[w.client], w.client)
			}
		}
		if now >= l.join {
			result.syncs, result.entries = result.syncs+1, result.entries+n
			if wait > 0 {
				result.waits++
			}
		}
	}
	return result
}

func TestWaitingForGroupsKeepsMostOfALogsThroughput(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 1))
		upTo := func(most time.Duration) time.Duration { return most/50 + time.Duration(random.Int64N(int64(most))) }
		l := groupLoad{
			seed: seed, sync: upTo(2 * time.Millisecond), rate: float64(random.IntN(5) * 400), join: upTo(5 * time.Second),
		}
		for range 1 + random.IntN(12) {
			l.clients = append(l.clients, upTo(5*time.Millisecond))
		}
		// The tolerance applies twice: to the measurement of the rate, and to the rate while batches wait.
		const least = (1 - rateTolerance) * (1 - rateTolerance)
		if with, without := l.run(LingerDefault), l.run(0); float64(with.entries) < least*float64(without.entries) {
			t.Errorf("%+v: %d entries, but %d without waiting", l, with.entries, without.entries)
		}
	}
}

func TestWhichLoadsWaitForGroups(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		groupLoad
		syncs, waits float64 // at most, as shares of the syncs without waiting
	}{
		"many independent writes": {groupLoad{sync: ms / 2, rate: 800}, 0.5, 0.5},
		"fewer of them":           {groupLoad{sync: ms / 2, rate: 400}, 1, 0},
		"a very fast disk":        {groupLoad{sync: ms / 50, rate: 800}, 1, 0},
		"one client":              {groupLoad{sync: ms / 2, clients: []time.Duration{ms / 5}}, 1, 0.005},
		"a client beside a crowd": {
			groupLoad{sync: ms / 2, rate: 800, clients: []time.Duration{ms / 5}, join: 3 * time.Second}, 1, 0.02,
		},
		"three clients long after a crowd": {
			groupLoad{sync: ms / 2, clients: []time.Duration{ms, ms, ms}, join: crowdMemory}, 1, 0,
		},
	} {
		t.Run(name, func(t *testing.T) {
			with, without := c.run(LingerDefault), c.run(0)
			syncs := float64(without.syncs)
			if float64(with.syncs) > c.syncs*syncs || float64(with.waits) > c.waits*syncs {
				t.Errorf("%+v, but %+v without waiting", with, without)
			}
		})
	}
}
