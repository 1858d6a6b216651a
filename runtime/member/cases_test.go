//go:build integration || long

package member

import (
	"testing"
	"time"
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
