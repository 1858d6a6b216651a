package runtime

import (
	"fmt"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/stages/propose"
	"sluice/stages/wire"
	"sluice/tests/testkit/slow"
)

// Cases of tests/CASES.md that take minutes, in virtual time.

// left asks every member for the remaining seconds of a lease.
func (c *cluster) left(id int64) (seconds []int64) {
	c.t.Helper()
	c.leader()
	for i, m := range c.members {
		_, left, err := m.TimeToLive(c.t.Context(), id)
		if err != nil {
			c.t.Fatalf("time to live at member %d: %v", i, err)
		}
		seconds = append(seconds, left)
	}
	return seconds
}

// A lease whose rest was checkpointed has no more than that, and two election timeouts, after changes of leader and
// restarts of everybody; a renewal brings the whole back.
func TestBC37(t *testing.T) {
	slow.Test(t)
	checkpoints := func(c *Config) { c.LeaseCheckpoint, c.LeaseCheckpointPersist = true, true }
	inClusterSized(t, costlySizes(), 3, checkpoints, func(t *testing.T, c *cluster) {
		const ttl, interval, extra = 600, 300, 2
		grant(t, c.members[0], 5, ttl)
		time.Sleep(interval*time.Second + 10*time.Second) // one checkpoint has been applied
		bounded := func(when string) {
			t.Helper()
			for i, left := range c.left(5) {
				if left > ttl-interval+extra || left < ttl-interval-60 {
					t.Errorf("%s: %d seconds left at member %d", when, left, i)
				}
			}
		}
		bounded("before")
		for range 3 {
			old := c.leader()
			target := c.members[c.followers()[0]].MemberID()
			if err := c.members[old].MoveLeader(t.Context(), target); err != nil {
				t.Fatal(err)
			}
			bounded("after a move")
		}
		c.kill(c.leader())
		c.leader()
		for i, m := range c.members {
			if m == nil {
				c.start(i)
				c.ready(i)
			}
		}
		bounded("after a death")
		c.stopAll()
		c.startAll()
		bounded("after a restart")
		if got, err := c.members[0].Renew(t.Context(), 5); err != nil || got != ttl {
			t.Errorf("renewal: %d, %v", got, err)
		}
		for i, left := range c.left(5) {
			if left < ttl-1 {
				t.Errorf("%d seconds left at member %d after a renewal", left, i)
			}
		}
	})
}

// Leases that ran out while no majority was there are revoked once it is back: all of them, soon, and everywhere.
func TestBC39(t *testing.T) {
	inClusterSized(t, costlySizes(), 3, nil, func(t *testing.T, c *cluster) {
		const ttl, leases = 5, 100
		for id := range int64(leases) {
			grant(t, c.members[0], id+1, ttl)
		}
		time.Sleep((ttl - 1) * time.Second)
		for _, a := range c.members {
			for _, b := range c.members {
				c.net.Cut(a.MemberID(), b.MemberID())
			}
		}
		time.Sleep(20 * time.Second)
		c.net.Heal()
		healed := time.Now()
		for _, m := range c.members {
			for n := leases; n > 0; time.Sleep(100 * time.Millisecond) {
				ids, err := m.Leases(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				n = len(ids)
				if d := time.Since(healed); d > 15*time.Second {
					t.Fatalf("%d leases are there %v after the majority is back", n, d)
				}
			}
		}
		for id := range leases {
			if key := fmt.Sprint("leased/", id+1); get(c.members[0], key) != "" {
				t.Errorf("%s has outlived its lease", key)
			}
		}
		r, err := c.members[c.leader()].Propose(t.Context(),
			&wire.Request{Other: &etcdserverpb.InternalRaftRequest{LeaseGrant: &etcdserverpb.LeaseGrantRequest{ID: 1, TTL: ttl}}},
			propose.Client)
		if err != nil || r.Err != nil {
			t.Errorf("the id of a lease that is gone: %v %v", err, r.Err)
		}
	})
}
