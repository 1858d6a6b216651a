//go:build integration || long

package member

import (
	"flag"
	"testing"
	"time"
)

var forwardedLeases = flag.Int64("forwarded-leases", 1200, "number of leases that must survive a change of leader")

func TestLeasesSurviveAChangeOfLeaderOnFewConnections(t *testing.T) {
	const ttl = 10
	overLongLinks(t, func(t *testing.T, c *cluster, _ leaderKind) {
		n, leader, followers := *forwardedLeases, c.members[c.leader()], c.followers()
		grantLeases(t, leader, n, ttl)
		time.AfterFunc(3*time.Second, func() { c.net.Isolate(leader.MemberID()) })
		time.AfterFunc(6*time.Second, c.net.Heal)
		eachLease(t, n, func(id int64) bool {
			m := c.members[followers[id%2]]
			for end := time.Now().Add(2 * ttl * time.Second); time.Now().Before(end); time.Sleep(ttl * time.Second / 3) {
				if id%4 == 0 && len(m.RenewBurst(t.Context(), []int64{id, id})) == 2 {
					continue
				}
				if got, err := m.Renew(t.Context(), id); got != ttl || err != nil {
					return false
				}
			}
			return true
		})
		if c.members[c.leader()] == leader {
			t.Error("the leader has not changed")
		}
	})
}
