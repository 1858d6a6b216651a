//go:build integration || long

package mvcc

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

// A sparse slab is rewritten over many batches, whose puts must not fill the slab that the rewrite has added.
func TestCacheStaysWithinItsLimitUnderGeneratedOverwrites(t *testing.T) {
	const limit = 4 * slabBytes
	for seed := range uint64(8) {
		random := rand.New(rand.NewPCG(seed, 0))
		keys, batch, valueBytes := 2000+random.IntN(4000), 32<<random.IntN(3), 2000+random.IntN(4000)
		mem := newMemory()
		s, err := Load(mem.snapshot(), mem, Config{ValueCacheBytes: limit}, newLeases())
		if err != nil {
			t.Fatal(err)
		}
		value, reader := strings.Repeat("v", valueBytes), mem.snapshot()
		s.prevWanted = func() bool { return false } // so that no put reads the file
		var peak int64
		for i := range 4 * keys {
			mustPut(t, s, fmt.Sprint(random.IntN(keys)), value)
			if i%batch == 0 {
				s.Publish(reader)
			}
			peak = max(peak, s.slabs.bytes)
		}
		if peak < limit || peak > limit+slabBytes {
			t.Errorf("seed %d: the cache peaked at %d bytes, want %d or one slab more", seed, peak, limit)
		}
	}
}
