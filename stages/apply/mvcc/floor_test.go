package mvcc

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"sluice/stages/wire"
)

func TestOversizedResponseIsRefusedBeforeItIsBuilt(t *testing.T) {
	const limit = 32 << 20
	all := wire.RequestOp{Range: &wire.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}}
	ranges := slices.Repeat([]wire.RequestOp{all}, 40)
	put := wire.RequestOp{Put: &wire.PutRequest{Key: []byte("k0001"), Value: []byte("new")}}
	deleteMost := wire.RequestOp{Delete: &wire.DeleteRangeRequest{Key: []byte("k0010"), RangeEnd: []byte{0}}}
	for _, c := range []struct {
		name           string
		ops            []wire.RequestOp
		writes, refuse bool
	}{
		{"ranges", ranges, false, true},
		{"nested ranges", []wire.RequestOp{{Txn: &wire.TxnRequest{Success: ranges}}}, false, true},
		{"a put, then ranges", slices.Concat([]wire.RequestOp{put}, ranges), true, true},
		{"ranges, then a put", slices.Concat(ranges, []wire.RequestOp{put}), true, true},
		{"a delete makes the later ranges fit", slices.Concat([]wire.RequestOp{all, all, deleteMost}, ranges), true, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			mem := newMemory()
			s, err := Load(mem.snapshot(), mem, Config{}, newLeases())
			if err != nil {
				t.Fatal(err)
			}
			s.readMax, s.changeMax = limit, limit
			for i := range 1000 {
				mustPut(t, s, fmt.Sprintf("k%04d", i), strings.Repeat("v", 1000))
			}
			v := s.Publish(mem.snapshot())

			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			if request := (&wire.TxnRequest{Success: c.ops}); c.writes {
				_, err = s.Txn(request)
			} else {
				_, err = v.Txn(request)
			}
			runtime.ReadMemStats(&after)
			if errors.Is(err, ErrAnswerTooLarge) != c.refuse || !c.refuse && err != nil {
				t.Fatalf("error %v, want refusal: %t", err, c.refuse)
			}
			if allocated := after.TotalAlloc - before.TotalAlloc; c.refuse && allocated > limit/2 {
				t.Errorf("%d bytes were allocated for a refusal", allocated)
			}
			if changed := s.Revision() > v.Revision(); changed != c.writes {
				t.Errorf("the store changed: %t, want %t", changed, c.writes)
			}
		})
	}
}

// floorOf returns the lower bound of the response to a transaction that has not run yet.
func floorOf(s *Store, r *wire.TxnRequest) int {
	t := txn{st: &s.state}
	t.decide(r)
	return int(t.floor(r))
}
