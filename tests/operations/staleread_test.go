//go:build long

package operations

import (
	"context"
	"sync"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

const (
	// deliveryTime is the time that a message gets to arrive and be answered. If it needs longer, the messages meet
	// in a harmless order, and the test passes.
	deliveryTime = 100 * time.Millisecond
	// readRetryTime is when a member asks for a read index again.
	readRetryTime = 500 * time.Millisecond
)

// An etcd 3.6 leader matches heartbeat acknowledgements to reads by the request's context. If a follower used one
// context twice, a late acknowledgement of the first request would confirm the second, and every read queued before it.
func TestFollowersDoNotMakeADeposedOldLeaderServeAStaleRead(t *testing.T) {
	t.Parallel()
	sluice := testkit.Sluice(t)
	c := testkit.Describe(t, testkit.Spec{
		Programs: []string{need.Older(t, "3.6").Etcd, sluice, sluice}, Links: true, Dir: testkit.ShortDir(t),
	})
	// The old leader must not notice by its own clock that it has lost the quorum.
	c.Members[0].Extra = append(c.Members[0].Extra, "--election-timeout=20000")
	check(t, c.Start(t.Context()))
	testkit.NameLinks(t, c)
	for range 2 {
		makeLeader(t, "", c, c.Members[0])
		readFromDeposedLeader(t, c)
		check(t, c.Await(t.Context()))
	}
}

// readFromDeposedLeader replaces the first member as the leader while it is paused, and then reads from it while
// messages of its old term arrive.
func readFromDeposedLeader(t *testing.T, c *process.Cluster) {
	t.Helper()
	leader, a, b := c.Members[0], c.Members[1], c.Members[2]
	viaLeader, viaA := connect(t, "", leader), connect(t, "", a)
	put := func(client *clientv3.Client, value string) {
		eventually(t, func(ctx context.Context) error { return errOf(client.Put(ctx, "k", value)) })
	}
	put(viaLeader, "old")
	eventually(t, func(ctx context.Context) error { return errOf(viaA.Get(ctx, "k")) })
	deliver := func(from *process.Daemon, sentBefore time.Time) {
		c.Links.HoldSince(from.Name, leader.Name, sentBefore)
		time.Sleep(deliveryTime)
	}
	var reads sync.WaitGroup
	defer reads.Wait()
	defer c.Links.Heal()
	ctx := wait.Context(t)

	// The leader receives A's request, and both followers acknowledge its heartbeats.
	c.Links.Hold(a.Name, leader.Name)
	c.Links.Hold(b.Name, leader.Name)
	reads.Go(func() { _, _ = viaA.Get(ctx, "k") }) // only its requests matter
	time.Sleep(deliveryTime)
	deliver(a, time.Now())

	// A's acknowledgement completes the request. The response does not reach A, which therefore asks again.
	c.Links.Hold(leader.Name, a.Name)
	c.Links.Hold(leader.Name, b.Name)
	deliver(a, time.Now())
	check(t, leader.Signal(syscall.SIGSTOP))
	time.Sleep(readRetryTime)
	beforeElection := time.Now()

	wait.For(t, "a new leader", func() bool {
		_, err := (&process.Cluster{Members: []*process.Daemon{a, b}}).Leader(ctx)
		return err == nil
	})
	put(viaA, "new")
	check(t, leader.Signal(syscall.SIGCONT))
	reads.Go(func() {
		if got, err := viaLeader.Get(ctx, "k"); err == nil && string(got.Kvs[0].Value) != "new" {
			t.Errorf("the deposed leader returned %v after a newer write was acknowledged", got.Kvs[0])
		}
	})
	time.Sleep(2 * deliveryTime)
	deliver(a, beforeElection) // the repeated request
	deliver(b, beforeElection) // the acknowledgements of the first one
	time.Sleep(deliveryTime)
}
