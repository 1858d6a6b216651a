//go:build integration || long

package mvcc

import (
	"flag"
	"testing"
	"time"

	"sluice/tests/testkit/longtest"
)

var (
	seedFlag  = flag.Uint64("seed", 1, "seed of the random tests, 0 = by the clock")
	stepsFlag = flag.Int("steps", 3000, "steps of a random test")
)

// TestRandom compares the store with the slow obvious model under random operations, with reads of views
// that are held across batches, views that are reclaimed, compactions in steps, and restarts.
func TestRandom(t *testing.T) {
	seed := *seedFlag
	if seed == 0 {
		seed = uint64(time.Now().UnixNano())
	}
	steps := *stepsFlag
	if !longtest.Enabled() {
		steps /= 4
	}
	for _, c := range []struct {
		name  string
		cfg   Config
		block int
		keys  int
	}{
		{"few keys", Config{}, 0, 12},
		{"many keys", Config{}, 4096, 400},
		{"no values in memory", Config{ValueCacheBytes: -1}, 0, 40},
		{"some values in memory", Config{ValueCacheBytes: 6 << 10}, 1 << 10, 150},
		{"small slabs", Config{}, 512, 150},
		{"many deletions", Config{}, 0, 1000},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Logf("-seed %d", seed)
			r := newRandom(t, seed, c.cfg, c.block, c.keys)
			if r.keys >= 1000 {
				r.fill()
				r.thin = true
			}
			r.steps(steps)
		})
	}
}
