//go:build integration || long

package watch

import (
	"fmt"
	"sort"
	"testing"
)

// The index finds the same spans as a walk over all of them, whatever was put in and taken out.
func TestIndexAgainstWalk(t *testing.T) {
	rng := newRand(t)
	for range 200 {
		var x index[int]
		in := map[span]int{}
		key := func() string {
			b := make([]byte, 1+rng.IntN(3))
			for i := range b {
				b[i] = "abc\x00\xff"[rng.IntN(5)]
			}
			return string(b)
		}
		for i := range 300 {
			s := span{key: key(), kind: spanKind(rng.IntN(3))}
			if s.kind == bounded {
				if s.end = key(); s.end <= s.key {
					continue
				}
			}
			if v, ok := x.get(s); ok != (in[s] != 0) || v != in[s] {
				t.Fatalf("get %v: %d, %v, want %d", s, v, ok, in[s])
			} else if ok && rng.IntN(2) == 0 {
				x.remove(s)
				delete(in, s)
			} else if !ok {
				x.put(s, i+1)
				in[s] = i + 1
			}
			at := []byte(key())
			var want []int
			for s, v := range in {
				if s.holds(at) {
					want = append(want, v)
				}
			}
			got := x.match(at, nil)
			sort.Ints(got)
			sort.Ints(want)
			if fmt.Sprint(got) != fmt.Sprint(want) {
				t.Fatalf("match %q: %v, want %v", at, got, want)
			}
			if all := x.all(); len(all) != len(in) {
				t.Fatalf("all: %d values, want %d", len(all), len(in))
			}
		}
	}
}
