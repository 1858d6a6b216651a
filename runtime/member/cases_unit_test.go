package member

import (
	"fmt"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/stages/propose"
	"sluice/stages/wire"
)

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
