//go:build integration || long

package mvcc

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/stages/wire"
	"sluice/tests/testkit/longtest"
)

// TestLoadRebuildsTheStore: keys, history and leases are those that were written.
func TestLoadRebuildsTheStore(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 4))
	mem, l := newMemory(), newLeases(7)
	s, err := Load(mem.snapshot(), mem, Config{}, l)
	if err != nil {
		t.Fatal(err)
	}
	puts := 30_000
	if !longtest.Enabled() {
		puts = 6_000
	}
	for range puts {
		key := []byte(fmt.Sprintf("%x", rnd.Uint32N(9000)))
		if rnd.IntN(8) == 0 {
			if _, err := s.DeleteRange(&wire.DeleteRangeRequest{Key: key}); err != nil {
				t.Fatal(err)
			}
			continue
		}
		value := bytes.Repeat(key, rnd.IntN(20))
		if rnd.IntN(2000) == 0 {
			value = make([]byte, slabBytes/slabSingle+rnd.IntN(1000)) // a slab of its own
		}
		if _, err := s.Put(&wire.PutRequest{Key: key, Value: value, Lease: 7 * rnd.Int64N(2)}); err != nil {
			t.Fatal(err)
		}
	}
	all := &wire.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}
	old := *all
	old.Revision = s.Revision() / 2
	v := s.Publish(mem.snapshot())
	want, wantOld := rangeOf(t, v, all), rangeOf(t, v, &old)
	for _, cache := range []int64{-1, 64 << 10, 64 << 20} {
		l2 := newLeases(7)
		s2, err := Load(mem.snapshot(), newMemory(), Config{ValueCacheBytes: cache}, l2)
		if err != nil {
			t.Fatal(err)
		}
		if listed := int64(len(s2.loaded)); (listed == s2.live) != (cache == 64<<20) || cache < 0 && listed > 0 {
			t.Fatalf("cache of %d bytes: %d of %d values are to be recalled", cache, listed, s2.live)
		}
		r := &random{T: t, s: s2}
		r.invariants()
		v := s2.Publish(mem.snapshot())
		for _, c := range []struct {
			req  *wire.RangeRequest
			want *pb.RangeResponse
		}{{all, want}, {&old, wantOld}} {
			if got := rangeOf(t, v, c.req); got.String() != c.want.String() {
				t.Fatalf("cache of %d bytes: answer to %+v differs", cache, c.req)
			}
		}
		if !slices.Equal(l2.of(7), l.of(7)) {
			t.Fatalf("cache of %d bytes: lease keys differ", cache)
		}
		// What was loaded can be changed.
		mustPut(t, s2, want.String()[:20], "x")
		if _, err := s2.DeleteRange(&wire.DeleteRangeRequest{Key: []byte("3"), RangeEnd: []byte("7")}); err != nil {
			t.Fatal(err)
		}
		r.invariants()
	}
}
