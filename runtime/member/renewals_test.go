package member

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"
)

// A burst of renewals through any member is the leader's, up to the first lease that is not there.
func TestRenewBurst(t *testing.T) {
	inCluster(t, 3, nil, func(t *testing.T, c *cluster) {
		leader := c.members[c.leader()]
		grant(t, leader, 5, 10)
		grant(t, leader, -6, 15) // too short for a checkpoint, at which a burst would end too
		for i, m := range c.members {
			time.Sleep(8 * time.Second)
			if got := m.RenewBurst(t.Context(), []int64{5, -6, 7, 5}); !slices.Equal(got, []int64{10, 15}) {
				t.Errorf("through member %d: %v", i, got)
			}
		}
		if _, err := leader.leases.ServeRenew(make([]byte, 9)); err == nil {
			t.Error("a malformed question was answered")
		}
		follower := c.members[c.followers()[0]]
		if answer, err := follower.leases.ServeRenew([]byte{7: 5}); err != nil || len(answer) != 0 {
			t.Errorf("a follower answers %x, %v", answer, err)
		}
	})
}

// hangingNeighbours never hear from a member that does not answer, where others are refused.
type hangingNeighbours struct{ Neighbours }

func (n hangingNeighbours) Renew(ctx context.Context, urls []string, id int64) (int64, error) {
	ttl, err := n.Neighbours.Renew(ctx, urls, id)
	if errors.Is(err, errSilent) {
		<-ctx.Done()
	}
	return ttl, err
}

// A renewal that was sent to a leader which has fallen silent goes to its successor before the lease runs out.
func TestRenewalLeavesSilentLeader(t *testing.T) {
	hang := func(c *Config) { c.Neighbours = hangingNeighbours{c.Neighbours} }
	inCluster(t, 3, hang, func(t *testing.T, c *cluster) {
		const ttl = 2
		leader, follower := c.members[c.leader()], c.members[c.followers()[0]]
		grant(t, leader, 5, ttl)
		x, _ := leader.net.Members().Get(leader.boot.MemberID)
		c.reachable.Delete(x.PeerURLs[0])
		c.net.Isolate(x.ID)
		defer c.net.Heal()
		var burst sync.WaitGroup
		defer burst.Wait()
		burst.Go(func() {
			if got := follower.RenewBurst(t.Context(), []int64{5, 5}); len(got) != 0 {
				t.Errorf("the silent leader has renewed for %v", got)
			}
		})
		if got, err := follower.Renew(t.Context(), 5); err != nil || got != ttl {
			t.Errorf("renewed for %d s, %v", got, err)
		}
	})
}
