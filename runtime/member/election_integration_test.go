//go:build integration || long

package member

import (
	"fmt"
	"testing"
	"time"

	"sluice/tests/testkit/simnet"
)

// The number of terms and the time depend on raft's random timeouts, so stages/replicate asserts them under a seed.
func TestFailoverEndsOnSlowDisksAndLinks(t *testing.T) {
	const ms = time.Millisecond
	for _, f := range []struct {
		sync, link        time.Duration
		noPreVote, loaded bool
	}{
		{}, {sync: 15 * ms}, {sync: 40 * ms}, {sync: slowSync}, {sync: 2 * slowSync}, {link: 100 * ms},
		{sync: 40 * ms, link: 40 * ms}, {sync: slowSync, link: 40 * ms}, {sync: 40 * ms, noPreVote: true},
		{sync: 400 * ms, loaded: true},
	} {
		for _, n := range []int{3, 5} {
			t.Run(fmt.Sprintf("%d voters %+v", n, f), func(t *testing.T) {
				inSlowCluster(t, n, !f.noPreVote, func(t *testing.T, c *slowCluster) {
					c.slowAll(f.sync)
					c.net.Set(simnet.Faults{DelayMin: f.link + ms, DelayMax: f.link + 2*ms})
					if f.loaded {
						defer c.write(c.members[c.followers()[0]])()
					}
					time.Sleep(5 * time.Second)
					c.wantFailover()
				})
			})
		}
	}
}
