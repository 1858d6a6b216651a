//go:build integration || long

package archive

import (
	"fmt"
	"testing"

	"filippo.io/age"

	"sluice/tests/testkit/longtest"
)

// TestArchiveRestoresWhatItClaims checks the properties in simulation_checks_test.go under generated faults.
func TestArchiveRestoresWhatItClaims(t *testing.T) {
	count := *seeds
	if count == 0 {
		count = longtest.Pick(30, 200)
	}
	var keys []*age.X25519Identity
	for range 2 {
		key, err := age.GenerateX25519Identity()
		must(t, err)
		keys = append(keys, key)
	}
	var total tally
	for seed := *firstSeed; seed < *firstSeed+count; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			inWorld(t, uint64(seed), func(w *world) {
				w.keys, w.tally = keys, &total
				w.run()
			})
		})
	}
	t.Logf("times met %d, refused %d; deletions checked %d; claims of health checked %d",
		total.met.Load(), total.refused.Load(), total.deleted.Load(), total.healthy.Load())
	t.Logf("named points tried %d; targets that had to be met %d; restores that relied on a stop %d",
		total.named.Load(), total.demanded.Load(), total.assumed.Load())
	if count >= 30 && (total.met.Load() <= 2*total.refused.Load() || total.deleted.Load() == 0 ||
		total.demanded.Load() < int64(count)) {
		t.Error("many times are refused, nothing is pruned, or few runs lose nothing")
	}
}
