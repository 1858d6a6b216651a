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
