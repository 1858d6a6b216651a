package mvcc

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"sluice/stages/wire"
	"sluice/tests/testkit/slow"
)

func TestValuesBeyondTheCacheLimitAreReadFromTheFile(t *testing.T) {
	const limit, valueBytes = 1 << 20, 300 << 10
	mem := newMemory()
	s, err := Load(mem.snapshot(), mem, Config{ValueCacheBytes: limit}, newLeases())
	if err != nil {
		t.Fatal(err)
	}
	for i, cached := range []int64{1, 2, 3, 3, 3} {
		key, value := fmt.Sprint(i), strings.Repeat(fmt.Sprint(i), valueBytes)
		mustPut(t, s, key, value)
		got := rangeOf(t, s.Publish(mem.snapshot()), &wire.RangeRequest{Key: []byte(key)})
		if len(got.Kvs) != 1 || string(got.Kvs[0].Value) != value {
			t.Errorf("value %d differs", i)
		}
		if s.slabs.bytes/valueBytes != cached || s.slabs.bytes > limit {
			t.Errorf("%d bytes are cached after %d values", s.slabs.bytes, i+1)
		}
	}
}

// A sparse slab is rewritten over many batches, whose puts must not fill the slab that the rewrite has added.
func TestCacheStaysWithinItsLimitUnderGeneratedOverwrites(t *testing.T) {
	slow.Test(t)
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

func TestCacheOfOneSlabKeepsTakingNewValues(t *testing.T) {
	const valueBytes = 100 << 10
	mem := newMemory()
	s, err := Load(mem.snapshot(), mem, Config{ValueCacheBytes: slabBytes}, newLeases())
	if err != nil {
		t.Fatal(err)
	}
	const puts = 10 * slabBytes / valueBytes
	key, cached := []byte("k"), 0
	for range puts {
		mustPut(t, s, string(key), strings.Repeat("v", valueBytes))
		s.Publish(mem.snapshot())
		p := s.page(key)
		if i, _ := p.find(key); p.entry(i).slab != noSlab {
			cached++
		}
	}
	if cached < puts/2 {
		t.Errorf("%d of %d values were cached", cached, puts)
	}
}
