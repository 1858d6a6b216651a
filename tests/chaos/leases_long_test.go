//go:build long

package chaos

import (
	"math/rand/v2"
	"testing"
	"time"

	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

// A lease never ends before its TTL since its last acknowledged renewal. Without renewals, no series of elections
// keeps a long one beyond its limit. The members have default settings.
func TestLeasesEndOnTime(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(seed(t), 2))
	members := cluster(t, true, programs(t, "sluice", "sluice", "sluice"))
	c := &leaseCheck{disturber: &disturber{t: t, c: members, rng: rng}, client: testkit.Connect(t, members)}
	c.name()
	c.elected = time.Now()
	term, first := c.term(), c.grant(longTTL, true)
	var order []int
	for round := range *leaseRounds {
		c.grant(longTTL, true)
		for range 4 {
			c.grant(longTTL, false)
			c.grant(shortTTL, false)
		}
		// Some leaderships are shorter than the checkpoint interval. One is long enough to bring the limit into view.
		quiet := time.Duration(rng.IntN(6000)) * time.Millisecond
		if round == 1 {
			quiet = longTTL * 4 / 5
		}
		for end := time.Now().Add(quiet); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
			c.observe()
		}
		if len(order) == 0 {
			order = rng.Perm(len(leaseFaults))
		}
		f := leaseFaults[order[0]]
		order = order[1:]
		term = c.disturb(f, term)
		t.Logf("round %d: after %v, %s; now term %d", round, quiet, f.name, term)
		c.observe()
	}
	for ; !first.ended; time.Sleep(200 * time.Millisecond) {
		if time.Since(first.latest) > wait.Limit {
			t.Fatalf("lease %x has run out, but is not revoked", first.id)
		}
		c.observe()
	}
}
