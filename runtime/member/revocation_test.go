package member

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"sluice/stages/expire"
	"sluice/stages/propose"
)

// withStalledLeader grants the leases 1 and 2, stalls the leader's apply stage, and revokes lease 2 through a follower.
func withStalledLeader(t *testing.T, test func(t *testing.T, leader, follower *Member, resume func())) {
	gates := map[string]*gate{}
	gated := func(c *Config) {
		gates[c.Name] = &gate{LevelEnabler: zap.InfoLevel}
		c.Logger, c.WarningDuration = zap.New(gates[c.Name]), -1
	}
	inClusterSized(t, map[string]Mailboxes{"default sizes": {}}, 3, gated, func(t *testing.T, c *cluster) {
		leader, follower := c.members[c.leader()], c.members[c.followers()[0]]
		grant(t, leader, 1, 60)
		grant(t, leader, 2, 60)
		stalled := make(chan struct{})
		resume := sync.OnceFunc(func() { close(stalled) })
		defer resume()
		gates[leader.cfg.Name].shut(func() { <-stalled })
		if _, err := follower.Propose(t.Context(), request("k", "v"), propose.Client); err != nil {
			t.Fatal(err)
		}
		other(t, follower, &pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: 2}})
		test(t, leader, follower, resume)
	})
}

func TestRenewalSeesRevocationThatFollowerAcknowledged(t *testing.T) {
	withStalledLeader(t, func(t *testing.T, leader, follower *Member, resume func()) {
		time.AfterFunc(leader.cfg.Heartbeat, resume)
		var renewals sync.WaitGroup
		defer renewals.Wait()
		for name, m := range map[string]*Member{"leader": leader, "follower": follower} {
			renewals.Go(func() {
				if ttl, err := m.Renew(t.Context(), 2); !errors.Is(err, expire.ErrNotFound) {
					t.Errorf("the %s renewed the revoked lease: %d, %v", name, ttl, err)
				}
			})
			renewals.Go(func() {
				if ttls := m.RenewBurst(t.Context(), []int64{1, 2, 1}); !slices.Equal(ttls, []int64{60}) {
					t.Errorf("burst through the %s returned %v, want only the first lease", name, ttls)
				}
			})
		}
	})
}

func TestLeasesAreRenewedWhileLeadersApplyIsStalled(t *testing.T) {
	withStalledLeader(t, func(t *testing.T, leader, follower *Member, _ func()) {
		for _, m := range []*Member{leader, follower} {
			if ttl, err := m.Renew(t.Context(), 1); ttl != 60 || err != nil {
				t.Errorf("renewal returned %d, %v", ttl, err)
			}
			if ttls := m.RenewBurst(t.Context(), []int64{1, 1}); len(ttls) != 2 {
				t.Errorf("burst returned %v", ttls)
			}
		}
	})
}

// A keep-alive stream renews its leases in order, so a wait for each response would let the later ones expire.
func TestSerialRenewalsDoNotEachWaitForAStalledApply(t *testing.T) {
	withStalledLeader(t, func(t *testing.T, leader, _ *Member, _ func()) {
		start := time.Now() // virtual time
		for range 10 {
			if ttl, err := leader.RenewHere(t.Context(), 1); ttl != 60 || err != nil {
				t.Fatalf("renewal returned %d, %v", ttl, err)
			}
		}
		if took := time.Since(start); took > leader.cfg.Election {
			t.Errorf("ten renewals took %v", took)
		}
	})
}
