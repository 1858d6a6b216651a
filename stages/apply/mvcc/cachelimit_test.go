package mvcc

import (
	"fmt"
	"strings"
	"testing"

	"sluice/stages/wire"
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
