package observe

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/need"
)

// Each injected fault must get its own verdict, and nine tenths of the extra time must be in the responsible part.
const (
	fault = 200 * time.Millisecond
	// quick is more than what a request takes that nothing is wrong with.
	quick = 20 * time.Millisecond
)

// right repeats a slow request until its verdict is right, because a busy machine has faults of its own.
func right(t *testing.T, try func() error) {
	t.Helper()
	deadline := time.Now().Add(4 * patience)
	for err := try(); err != nil; err = try() {
		if time.Now().After(deadline) {
			t.Fatalf("no verdict was right; the last: %v", err)
		}
		t.Log(err)
	}
}

// prioritize lets the members run ahead of other programs. On a busy machine, they would otherwise rightly blame a lack
// of CPU time for as long as the load lasts. It needs root, which CI has.
func prioritize(p *process.Cluster) {
	if os.Geteuid() != 0 {
		return
	}
	for _, d := range p.Members {
		d.Under = append([]string{"nice", "-n", "-19"}, d.Under...)
	}
}

// check compares a verdict about a request that was slow by at least extra. where are the members that may be named.
func check(t *testing.T, v verdict, blame string, where []string, extra time.Duration, parts ...string) error {
	t.Helper()
	took, under := v.share(t, parts...)
	if v.Blame != blame || !slices.Contains(where, v.Where) {
		return fmt.Errorf("blamed %s of %q, want %s of %q: %+v", v.Blame, v.Where, blame, where, v)
	}
	if took < extra || under < (took-quick)*9/10 {
		return fmt.Errorf("%v of %v under %v: %+v", under, took, parts, v)
	}
	return nil
}

func names(list ...*process.Daemon) (names []string) {
	for _, d := range list {
		names = append(names, d.Name)
	}
	return names
}

// startFaulty starts a cluster that exports its slow requests, and keeps its leader through a stall of the machine.
func startFaulty(t *testing.T, links bool, flags []string, prepare func(*process.Cluster)) *cluster {
	t.Helper()
	r := newReceiver(t)
	c := start(t, links, append(r.flags(flags...), "--election-timeout=5000"), prepare)
	c.receiver = r
	return c
}

// One slow disk delays a put only if its member waits for it.
func TestSlowFsync(t *testing.T) {
	c := startFaulty(t, false, []string{"--trace-slow=150ms", "--raft-unsynced-bytes=0"}, func(p *process.Cluster) {
		if err := p.Members[0].DelaySyncs(t.Context(), fault); errors.Is(err, process.ErrCannotDelay) {
			need.SkipMissing(t, err)
		} else if err != nil {
			t.Fatal(err)
		}
		prioritize(p)
	})
	slow := c.Members[0]
	c.lead(slow)
	c.put(slow, "first", patience) // behind what a new leader syncs
	_, followers := c.roles()
	c.faulty(slow, "Put", expectation{
		blame: "fsync", where: names(slow), extra: fault, parts: []string{"fsync"},
		rises: on(fsyncs, slow),
		stays: slices.Concat(on(fsyncs, followers...), on(applies, c.Members...), on(quorums, slow), on(pauses, c.Members...)),
	}, func() { c.put(slow, "k", patience) })
}

// A transaction that writes, and looks through many keys many times, is work for apply and nobody else.
func TestSlowApply(t *testing.T) {
	longtest.Only(t)
	const txns, keys, opsMax = 20, 500, 4000
	c := startFaulty(t, false, []string{"--trace-slow=150ms", fmt.Sprint("--max-txn-ops=", opsMax)}, prioritize)
	leader, followers := c.roles()
	client := c.clients[leader.Name]
	for i := range txns {
		list := make([]clientv3.Op, 0, keys)
		for j := range keys {
			list = append(list, clientv3.OpPut(fmt.Sprintf("many/%d/%d", i, j), ""))
		}
		if _, err := client.Txn(t.Context()).Then(list...).Commit(); err != nil {
			t.Fatal(err)
		}
	}
	looks := 16
	work := func() {
		for {
			list := []clientv3.Op{clientv3.OpPut("k", "v")}
			for range looks {
				list = append(list, clientv3.OpGet("many/", clientv3.WithPrefix(), clientv3.WithMaxModRev(1))) // there are none
			}
			before := scrape(t, leader)[applies]
			if _, err := client.Txn(t.Context()).Then(list...).Commit(); err != nil {
				t.Fatal(err)
			}
			if scrape(t, leader)[applies]-before >= (fault*5/4).Seconds() || looks > opsMax/2 {
				return
			}
			looks *= 2
		}
	}
	c.faulty(leader, "Txn", expectation{
		blame: "apply", where: names(leader), extra: fault, parts: []string{"apply"},
		rises: on(applies, leader),
		stays: slices.Concat(on(fsyncs, c.Members...), on(quorums, leader), on(pauses, c.Members...),
			[]series{c.acks(leader, followers[0]), c.acks(leader, followers[1])}),
	}, work)
}

func TestSlowNetwork(t *testing.T) {
	longtest.Only(t)
	c := startFaulty(t, true, []string{"--trace-slow=150ms", "--slow-leader-handover=false"}, prioritize)
	leader, followers := c.roles()
	one, other := followers[0], followers[1]
	delay := func(d *process.Daemon) {
		c.Links.Delay(leader.Name, d.Name, fault/2)
		c.Links.Delay(d.Name, leader.Name, fault/2)
	}
	innocent := slices.Concat(on(fsyncs, c.Members...), on(applies, c.Members...), on(pauses, c.Members...))
	delay(one)
	c.put(leader, "k", patience) // the other one is enough
	c.faulty(one, "Put", expectation{
		blame: "network", where: names(leader), extra: fault, parts: []string{"forward", "quorum"},
		rises: []series{c.acks(leader, one)},
		stays: append(slices.Clone(innocent), c.acks(leader, other), series{leader, quorums}),
	}, func() { c.put(one, "k", patience) })
	delay(other)
	c.faulty(leader, "Put", expectation{
		blame: "network", where: names(followers...), extra: fault, parts: []string{"quorum"},
		rises: []series{c.acks(leader, one), c.acks(leader, other), {leader, quorums}},
		stays: innocent,
	}, func() { c.put(leader, "k", patience) })
}

// Of two followers one is gone, so that the leader needs the other, which is paused.
func TestPausedFollower(t *testing.T) {
	c := startFaulty(t, false, []string{"--trace-slow=150ms"}, prioritize)
	leader, followers := c.roles()
	paused := followers[0]
	ack := c.acks(leader, paused)
	followers[1].Kill()
	c.put(leader, "k", patience) // which the leader has noticed
	c.faulty(leader, "Put", expectation{
		blame: "follower", where: names(paused), extra: 2 * fault, parts: []string{"quorum"},
		rises: []series{{leader, quorums}, ack, {paused, pauses}},
		stays: slices.Concat(on(fsyncs, leader, paused), on(applies, leader, paused), on(pauses, leader)),
	}, func() {
		stop(t, paused)
		timer := time.AfterFunc(3*fault, func() { resume(t, paused) })
		defer timer.Stop()
		c.put(leader, "k", patience)
	})
}
