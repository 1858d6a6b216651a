//go:build long

package chaos

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// Followers commit before their leader only while every member runs this version, so the rollbacks turn that on and off.
func TestDistantClusterIsLinearizableThroughRollbacks(t *testing.T) {
	t.Parallel()
	s, sluice := seed(t), testkit.Sluice(t)
	c := cluster(t, true, []string{sluice, sluice, sluice}, snapshots...)
	testkit.NameLinks(t, c)
	c.Links.SetRoundTrip(30 * time.Millisecond)
	d := &disturber{t: t, c: c, rng: rand.New(rand.NewPCG(s, 1))}
	tr := start(t, c, s)
	for round := range *roundsFlag {
		for _, older := range []string{need.LatestRelease(t), program(t, "etcd")} {
			moved := slices.Clone(c.Members)
			d.rng.Shuffle(len(moved), func(i, j int) { moved[i], moved[j] = moved[j], moved[i] })
			moved = moved[:1+(round+1)%len(moved)]
			for _, next := range []string{older, sluice} {
				for _, m := range moved {
					awaitOperations(t, tr.Done, 100)
					m.Kill()
					m.Program = next
					testkit.Check(t, m.Start(t.Context()))
				}
			}
			awaitOperations(t, tr.Done, 100)
			d.delayAtRandom(100 * time.Millisecond)
			awaitOperations(t, tr.Done, 50)
			c.Links.Heal()
		}
	}
	judge(t, c, tr)
}
