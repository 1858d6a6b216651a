//go:build integration || long

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/server/rpc/electionpb"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

// lastWithPlainKeys is the last release whose Lock service finds only etcd's keys.
const lastWithPlainKeys = "0.11.0"

// locker calls the Lock service, and repeats each call until it succeeds.
type locker struct {
	t     *testing.T
	lease int64
}

func newLocker(t *testing.T, client *clientv3.Client) locker {
	lease, err := client.Grant(wait.Context(t), lastingTTL)
	testkit.Check(t, err)
	return locker{t, int64(lease.ID)}
}

func (l locker) lock(r route, name string) (held *electionpb.LeaderKey) {
	l.t.Helper()
	wait.Until(l.t, func(ctx context.Context) (err error) {
		held, err = queueServices[0].acquire(ctx, r, name, l.lease)
		return err
	})
	return held
}

func (l locker) unlock(r route, held *electionpb.LeaderKey) {
	l.t.Helper()
	wait.Until(l.t, func(ctx context.Context) error { return queueServices[0].release(ctx, r, held) })
}

// wantToWait fails if the caller gets a lock that another holds.
func (l locker) wantToWait(r route, name string) {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), 300*time.Millisecond)
	defer cancel()
	_, err := queueServices[0].acquire(ctx, r, name, l.lease)
	if err == nil {
		l.t.Errorf("the lock %s has a second holder", name)
	}
}

// wantKeys takes a lock through each member, and repeats that call through the others.
func (l locker) wantKeys(unique bool, members ...*process.Daemon) {
	l.t.Helper()
	var routes []route
	for _, m := range members {
		routes = append(routes, grpcRoute(l.t, m.Name, m))
	}
	for _, first := range routes {
		held := l.lock(first, "kind")
		if plain := fmt.Sprintf("kind/%x", l.lease); (string(held.Key) != plain) != unique {
			l.t.Fatalf("%s has made the key %s; want a unique one: %t", first.kind, held.Key, unique)
		}
		for _, r := range routes {
			if again := l.lock(r, "kind"); string(again.Key) != string(held.Key) {
				l.t.Fatalf("%s has made the key %s, and the retry on %s got %s", first.kind, held.Key, r.kind, again.Key)
			}
		}
		l.unlock(first, held)
	}
}

// The first attempt of a repeated Unlock arrives when its caller holds the lock again. A proxy of an older release
// passes the keys on unchanged.
func TestLateUnlockSparesTheNextHold(t *testing.T) {
	member := testkit.StartMember(t)
	proxy, err := member.GRPCProxy()
	testkit.Check(t, err)
	proxy.Program = need.ReleaseOf(t, lastWithPlainKeys)
	testkit.Start(t, proxy)
	client := testkit.Connect(t, member)
	holder, rival := newLocker(t, client), newLocker(t, client)
	for _, r := range []route{grpcRoute(t, "gRPC", member), jsonRoute(t, member), grpcRoute(t, "proxy", proxy)} {
		first := holder.lock(r, r.kind)
		holder.unlock(r, first)
		holder.lock(r, r.kind)
		holder.unlock(r, first)
		rival.wantToWait(r, r.kind)
	}
}

func (d *disturber) restartAs(m *process.Daemon, program string) {
	m.Program = program
	d.orderly(m)
	d.await()
}

func TestLocksHaveOneHolderThroughAnUpgradeAndARollback(t *testing.T) {
	s, old, current := seed(t), need.ReleaseOf(t, lastWithPlainKeys), testkit.Sluice(t)
	c := cluster(t, false, []string{old, old, old})
	d, client := &disturber{t: t, c: c, rng: rand.New(rand.NewPCG(s, 1))}, testkit.Connect(t, c)
	holder, rival := newLocker(t, client), newLocker(t, client)
	var routes []route
	for _, m := range c.Members {
		routes = append(routes, grpcRoute(t, "gRPC", m))
	}
	ctx, stop := context.WithCancel(t.Context())
	counts, done := contend(ctx, t, c, routes, []habit{cancelsOnly}, s)
	defer done()
	defer stop()

	before := holder.lock(routes[0], "across the upgrade")
	for _, m := range c.Members {
		holder.wantKeys(false, c.Members...)
		d.restartAs(m, current)
		awaitMore(t, counts, acquisitionsMin)
	}
	holder.awaitUniqueKeys(routes)
	holder.wantKeys(true, c.Members...)
	if again := holder.lock(routes[0], "across the upgrade"); string(again.Key) != string(before.Key) {
		t.Errorf("the key %s has become %s", before.Key, again.Key)
	}

	held := holder.lock(routes[0], "across the rollback")
	for i, m := range c.Members {
		d.restartAs(m, old)
		holder.wantKeys(false, c.Members...)
		rival.wantToWait(routes[i], "across the rollback")
	}
	holder.unlock(routes[0], held)
	rival.lock(routes[0], "across the rollback")
	stop()
	done()
	t.Log(counts)
	judgeHolds(t, counts, routes, []habit{cancelsOnly})
}

// awaitUniqueKeys waits until each member has heard from all others, which it need not do to be healthy.
func (l locker) awaitUniqueKeys(routes []route) {
	l.t.Helper()
	for _, r := range routes {
		wait.For(l.t, "a unique key", func() bool {
			held := l.lock(r, "probe")
			l.unlock(r, held)
			return string(held.Key) != fmt.Sprintf("probe/%x", l.lease)
		})
	}
}

func TestLockKeysStayUniqueUntilAnOlderMemberJoins(t *testing.T) {
	old := need.ReleaseOf(t, lastWithPlainKeys)
	c := cluster(t, false, programs(t, "sluice", "sluice", "sluice"), "--strict-reconfig-check=false")
	d, client := &disturber{t: t, c: c}, testkit.Connect(t, c)
	holder, up, down := newLocker(t, client), c.Members[:2], c.Members[2]
	holder.awaitUniqueKeys([]route{grpcRoute(t, "gRPC", up[0]), grpcRoute(t, "gRPC", up[1])})

	down.Kill()
	d.orderly(up[0]) // only its peer can tell it about the third
	d.awaitBut(down)
	holder.wantKeys(true, up...)

	d.spawn(down)
	d.await()
	learner, err := c.Announce(t.Context(), old, true)
	testkit.Check(t, err)
	holder.wantKeys(true, up...)
	testkit.Check(t, learner.Spawn())
	r := grpcRoute(t, "gRPC", up[0])
	wait.For(t, "a plain key", func() bool {
		held := holder.lock(r, "probe")
		holder.unlock(r, held)
		return string(held.Key) == fmt.Sprintf("probe/%x", holder.lease)
	})
}
