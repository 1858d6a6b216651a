package mvcc

import (
	"math"
	"math/rand/v2"
	"testing"
)

func TestLineageTableAgreesWithMap(t *testing.T) {
	const keys = 3 * lineageChunk
	for name, hashOf := range map[string]func(n uint64) [2]uint64{
		"spread":              func(n uint64) [2]uint64 { return [2]uint64{n * 0x9e3779b97f4a7c15, 0} },
		"equal tags":          func(n uint64) [2]uint64 { return [2]uint64{n << 32, 0} },
		"past the last slot":  func(n uint64) [2]uint64 { return [2]uint64{math.MaxUint32 - n, 0} },
		"second half differs": func(n uint64) [2]uint64 { return [2]uint64{0, n} },
	} {
		random := rand.New(rand.NewPCG(1, 0))
		table, want := newLineageTable(), map[uint64]lineage{}
		for step := range int64(4 * keys) {
			n := random.Uint64N(keys)
			got := table.ofHash(hashOf(n))
			if *got != want[n] {
				t.Fatalf("%s, step %d: key %d has %+v, want %+v", name, step, n, *got, want[n])
			}
			*got = lineage{create: int64(n), version: step + 1}
			want[n] = *got
		}
	}
}
