//go:build long

package operations

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// startRolesCluster starts voters with a short election timeout, so that a learner is stable after three seconds.
func startRolesCluster(t *testing.T, voters int, links bool, flags ...string) *process.Cluster {
	t.Helper()
	flags = append(flags, "--heartbeat-interval=50", "--election-timeout=300", "--strict-reconfig-check=false")
	return testkit.StartCluster(t, testkit.Spec{Size: voters, Links: links, Flags: flags})
}

// joinAs adds and starts a member with further flags.
func joinAs(t *testing.T, c *process.Cluster, learner bool, flags ...string) (d *process.Daemon) {
	t.Helper()
	d, err := c.Announce(bounded(t), testkit.Sluice(t), learner)
	if d == nil {
		t.Fatal(err)
	}
	if err != nil { // an election on a loaded machine leaves the outcome unknown
		client := connect(t, "", c.Members[0])
		eventually(t, func(ctx context.Context) error {
			_, err := client.MemberAddAsLearner(ctx, []string{cmp.Or(d.Advertised, d.Peer)})
			if errors.Is(err, rpctypes.ErrPeerURLExist) {
				return nil
			}
			return err
		})
		for _, other := range c.Members {
			d.Others = append(d.Others, other.Name+"="+cmp.Or(other.Advertised, other.Peer))
		}
		c.Members = append(c.Members, d)
	}
	d.Extra = slices.Concat(d.Extra, flags)
	// A new member exits if the peer that it asks for the membership has not applied the addition yet.
	for _, other := range c.Members[:len(c.Members)-1] {
		awaitMembership(t, other, func(list map[string]bool) bool { return len(list) == len(c.Members) })
	}
	check(t, d.Spawn())
	awaitMembership(t, d, func(list map[string]bool) bool { _, ok := list[d.Name]; return ok })
	return d
}

// awaitSeriesSum waits until the sum of a series over members satisfies done.
func awaitSeriesSum(t *testing.T, series string, done func(float64) bool, members ...*process.Daemon) {
	t.Helper()
	eventually(t, func(ctx context.Context) error {
		var sum float64
		for _, d := range members {
			values, err := d.Scrape(ctx)
			if err != nil {
				return err
			}
			sum += values[series]
		}
		if !done(sum) {
			return fmt.Errorf("%s is %v", series, sum)
		}
		return nil
	})
}

// steadyWrites puts new keys through whichever of its members responds.
type steadyWrites struct {
	t            *testing.T
	stop         func()
	count        atomic.Int64
	acknowledged []string // owned by the writer until it stops
}

func startSteadyWrites(t *testing.T, members ...*process.Daemon) *steadyWrites {
	t.Helper()
	var clients []*clientv3.Client
	for _, d := range members {
		clients = append(clients, connect(t, "", d))
	}
	ctx, cancel := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	w := &steadyWrites{t: t, stop: func() { cancel(); writer.Wait() }}
	t.Cleanup(w.stop)
	writer.Go(func() {
		for n, target := 0, 0; ctx.Err() == nil; n++ {
			key := fmt.Sprint("key/", n)
			attempt, done := context.WithTimeout(ctx, time.Second)
			if errOf(clients[target].Put(attempt, key, key)) == nil {
				w.acknowledged = append(w.acknowledged, key)
				w.count.Add(1)
			} else {
				target = (target + 1) % len(clients)
			}
			done()
			time.Sleep(20 * time.Millisecond)
		}
	})
	return w
}

func (w *steadyWrites) awaitProgress() {
	w.t.Helper()
	awaitWrites(w.t, &w.count, 10)
}

// verify stops the writes and checks that d has every acknowledged one.
func (w *steadyWrites) verify(d *process.Daemon) {
	w.t.Helper()
	w.stop()
	client, stored := connect(w.t, "", d), map[string]string{}
	eventually(w.t, func(ctx context.Context) error {
		r, err := client.Get(ctx, "key/", clientv3.WithPrefix())
		if err != nil {
			return err
		}
		for _, kv := range r.Kvs {
			stored[string(kv.Key)] = string(kv.Value)
		}
		return nil
	})
	for _, key := range w.acknowledged {
		if stored[key] != key {
			w.t.Fatalf("%s has lost %s", d.Name, key)
		}
	}
}

// restartAsEtcd stops the members and starts etcd on their directories.
func restartAsEtcd(t *testing.T, members ...*process.Daemon) {
	t.Helper()
	etcd := need.Oracle(t).Etcd
	for _, d := range members {
		check(t, d.Stop())
	}
	for _, d := range members {
		d.Program, d.Extra = etcd, []string{"--max-learners=2", "--heartbeat-interval=50", "--election-timeout=300"}
		check(t, d.Spawn())
	}
}

func TestLearnerFirstSurvivesAWrongPeerURL(t *testing.T) {
	t.Parallel()
	c := startRolesCluster(t, 1, false, "--learner-first")
	client, writes := connect(t, "", c.Members[0]), startSteadyWrites(t, c.Members[0])
	unused := testkit.Member(t, "") // reserves two ports on which nothing listens
	added, err := client.MemberAdd(bounded(t), []string{unused.Peer})
	check(t, err)
	if !added.Member.IsLearner {
		t.Errorf("added %v, want a learner", added.Member)
	}
	writes.awaitProgress()
	if _, err := client.MemberAdd(bounded(t), []string{unused.Client}); !errors.Is(err, rpctypes.ErrTooManyLearners) {
		t.Errorf("a second addition: %v", err)
	}
	check(t, errOf(client.MemberRemove(bounded(t), added.Member.ID)))
	writes.awaitProgress()
	writes.verify(c.Members[0])
}

func TestLearnerFirstPromotesVotersButNoReplica(t *testing.T) {
	t.Parallel()
	c := startRolesCluster(t, 1, false, "--learner-first", "--max-learners=2", "--replace-dead-after=1m")
	first := c.Members[0]
	writes := startSteadyWrites(t, first)
	replica := joinAs(t, c, false, "--learner-role=replica")
	second := joinAs(t, c, false)
	expectMembership(t, first, []*process.Daemon{first, second}, replica)

	// The replica has been stable for longer than second, and it is within any lag.
	for _, d := range []*process.Daemon{first, second} {
		check(t, d.Stop())
		d.Extra = slices.Concat(d.Extra, []string{"--learner-promote-lag=1000"})
		check(t, d.Start(t.Context()))
	}
	third := joinAs(t, c, true)
	expectMembership(t, first, []*process.Daemon{first, second, third}, replica)
	writes.awaitProgress()
	writes.stop()

	restartAsEtcd(t, c.Members...)
	expectMembership(t, replica, []*process.Daemon{first, second, third}, replica)
	writes.verify(third)
}

func TestStandbyReplacesADeadVoter(t *testing.T) {
	t.Parallel()
	c := startRolesCluster(t, 3, false, "--max-learners=2", "--replace-dead-after=3s")
	replica := joinAs(t, c, true, "--learner-role=replica")
	standby := joinAs(t, c, true, "--learner-role=standby")
	dead, second, third := c.Members[0], c.Members[1], c.Members[2]
	writes := startSteadyWrites(t, dead, second, third, standby)
	makeLeader(t, "", &process.Cluster{Members: c.Members[:3]}, dead)
	writes.awaitProgress()

	dead.Kill()
	expectMembership(t, standby, []*process.Daemon{second, third, standby}, replica)
	eventually(t, func(context.Context) error {
		if log := second.Log() + third.Log(); !strings.Contains(log, "silent for --replace-dead-after") {
			return fmt.Errorf("the reason is not logged:\n%s", log)
		}
		return nil
	})
	awaitSeriesSum(t, `sluice_membership_changes_total{action="remove_dead"}`, func(n float64) bool { return n >= 1 },
		second, third)
	second.Kill()
	writes.awaitProgress()
	writes.verify(standby)

	check(t, second.Start(t.Context()))
	restartAsEtcd(t, c.Members[1:]...)
	for _, d := range []*process.Daemon{second, third, standby} {
		writes.verify(d)
		expectMembership(t, d, []*process.Daemon{second, third, standby}, replica)
	}
}

func TestOutagesShorterThanTheLimitRemoveNobody(t *testing.T) {
	t.Parallel()
	const limit, outage = 12 * time.Second, 7 * time.Second // silence begins when a connection times out, after 5 s
	c := startRolesCluster(t, 3, true, "--replace-dead-after="+limit.String())
	standby := joinAs(t, c, true, "--learner-role=standby")
	voters, victim := c.Members[:3], c.Members[2]
	for _, d := range c.Members {
		eventually(t, func(ctx context.Context) error {
			status, err := d.Status(ctx)
			if err == nil {
				c.Links.Name(status.Header.MemberId, d.Name)
			}
			return err
		})
	}
	makeLeader(t, "", &process.Cluster{Members: voters}, victim)
	writes, client := startSteadyWrites(t, voters...), connect(t, "", victim)
	signal := func(s syscall.Signal) func() { return func() { check(t, victim.Signal(s)) } }
	for _, fault := range []struct{ begin, end func() }{
		{signal(syscall.SIGSTOP), signal(syscall.SIGCONT)},
		{func() { c.Links.Isolate(victim.Name) }, func() { c.Links.Break(); c.Links.Heal() }},
	} {
		fault.begin()
		time.Sleep(outage)
		fault.end()
		eventually(t, func(ctx context.Context) error { return errOf(client.Put(ctx, "k", "v")) })
		writes.awaitProgress()
	}
	expectMembership(t, victim, voters, standby)
	writes.verify(victim)
}

func TestDifferentLearnerLimitsCannotSplitTheMembership(t *testing.T) {
	t.Parallel()
	c := startRolesCluster(t, 1, false, "--max-learners=2")
	first := c.Members[0]
	learner := joinAs(t, c, true, "--max-learners=1")
	awaitSeriesSum(t, "sluice_max_learners_mismatch", func(n float64) bool { return n == 2 }, first, learner)
	learner.Kill() // it would apply the addition when it returns
	unused := testkit.Member(t, "")
	client := connect(t, "", first)
	_, err := client.MemberAddAsLearner(bounded(t), []string{unused.Peer})
	if !errors.Is(err, rpctypes.ErrTooManyLearners) {
		t.Fatalf("an addition between the limits: %v", err)
	}
	learner.Extra = first.Extra
	check(t, learner.Spawn())
	awaitSeriesSum(t, "sluice_max_learners_mismatch", func(n float64) bool { return n == 0 }, first)
	check(t, errOf(client.MemberAddAsLearner(bounded(t), []string{unused.Peer})))
	awaitMembership(t, learner, func(votes map[string]bool) bool { return len(votes) == 3 })
}
