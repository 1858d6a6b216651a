package mvcc

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"unsafe"

	"sluice/stages/apply/backend"
	"sluice/stages/wire"
)

// sorted sorts keys both ways and compares.
func sorted(t *testing.T, keys [][]byte) {
	t.Helper()
	var s keySort
	var order []sortKey
	for i, key := range keys {
		s.blocks = append(s.blocks, key)
		order = append(order, sortKey{block: uint32(i), bytes: uint32(len(key)), place: uint32(i)})
	}
	s.sort(order, 0)
	want := make([]int, len(keys))
	for i := range want {
		want[i] = i
	}
	slices.SortStableFunc(want, func(a, b int) int { return bytes.Compare(keys[a], keys[b]) })
	for i, w := range want {
		if got := &order[i]; int(got.place) != w || !bytes.Equal(s.key(got), keys[w]) {
			t.Fatalf("place %d of %d: record %d %q, want %d %q", i, len(keys), got.place, s.key(got), w, keys[w])
		}
	}
}

// TestKeySort: keys come in byte order, records of one key in theirs, whatever keys share or end with.
func TestKeySort(t *testing.T) {
	rnd := rand.New(rand.NewPCG(5, 6))
	for name, key := range map[string]func(i int) []byte{
		"random":   func(int) []byte { return fmt.Appendf(nil, "%x", rnd.Uint64()) },
		"shared":   func(int) []byte { return fmt.Appendf(nil, "/a/things/ns-%03d/thing-%08d", rnd.IntN(9), rnd.IntN(4000)) },
		"prefixes": func(int) []byte { return bytes.Repeat([]byte("ab"), rnd.IntN(40)) },
		"zeros":    func(int) []byte { return make([]byte, rnd.IntN(30)) },
		"few":      func(int) []byte { return []byte{byte(rnd.IntN(3))} },
		"one":      func(int) []byte { return []byte("/a/rather/long/key/that/has/many/revisions") },
		"binary": func(int) []byte {
			b := make([]byte, rnd.IntN(20))
			for i := range b {
				b[i] = byte(rnd.IntN(2) * 0xff)
			}
			return b
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, n := range []int{0, 1, 2, groupMin - 1, groupMin, 1000, 5000} {
				keys := make([][]byte, n)
				for i := range keys {
					keys[i] = key(i)
				}
				sorted(t, keys)
			}
		})
	}
}

func FuzzKeySort(f *testing.F) {
	f.Add([]byte("a\x00b\x00"), uint8(1))
	f.Fuzz(func(t *testing.T, data []byte, size uint8) {
		var keys [][]byte
		for len(data) > 0 && len(keys) < 300 {
			n := min(len(data), 1+int(data[0])%(1+int(size)))
			keys, data = append(keys, data[:n]), data[n:]
		}
		sorted(t, append(keys, keys...))
	})
}

// TestLoadAllocations bounds what a start allocates: a few times for a page of keys, and per key little more than
// its entry.
func TestLoadAllocations(t *testing.T) {
	const keys = 20_000
	mem := newMemory()
	for i := range keys {
		key := fmt.Appendf(nil, "/registry/things/namespace-%03d/thing-%08d", i%300, i)
		rev := revision{main: int64(i + 2)}
		kv := wire.KeyValue{Key: key, Value: make([]byte, 256), CreateRevision: rev.main, ModRevision: rev.main, Version: 1}
		mem.Put(backend.Key, rev.append(nil), kv.Append(nil))
	}
	var s *Store
	allocations := testing.AllocsPerRun(3, func() {
		var err error
		if s, err = Load(mem, mem, Config{}, newLeases()); err != nil {
			t.Fatal(err)
		}
	})
	if per := allocations / keys; per > 0.2 {
		t.Errorf("%.2f allocations for each key, want at most 0.2", per)
	}
	if perKey := indexBytes(s) / keys; perKey > 64+43+12 {
		t.Errorf("the index takes %d bytes for each key after a start, want its entry, its key and 12 more", perKey)
	}
}

// indexBytes is the memory of the index's leaves.
func indexBytes(s *Store) (n int) {
	s.tree.Ascend(func(it item) bool {
		p := it.page
		n += int(unsafe.Sizeof(*p)) + cap(p.keys) + cap(p.ents)*int(unsafe.Sizeof(entry{})) + len(p.low)
		n += cap(p.pasts) * int(unsafe.Sizeof(p.pasts[:0]))
		for _, past := range p.pasts {
			n += cap(past) * int(unsafe.Sizeof(record{}))
		}
		return true
	})
	return n
}
