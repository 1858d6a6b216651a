//go:build long

package observe

import (
	"fmt"
	"slices"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
)

// A transaction that writes, and looks through many keys many times, is work for apply and nobody else.
func TestSlowApply(t *testing.T) {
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
