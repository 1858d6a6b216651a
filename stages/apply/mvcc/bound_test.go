package mvcc

import (
	"math/rand/v2"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/stages/wire"
)

const boundKeys, boundValueBytes = 300, 4000

func TestBoundFollowsWhatAReadCanReturn(t *testing.T) {
	s, publish := numberedStore(t, 0)
	for i := range boundKeys {
		mustPut(t, s, numberedKey(i), strings.Repeat("v", boundValueBytes))
	}
	last := s.Revision()
	v := publish()
	byMod, descend := int32(pb.RangeRequest_MOD), int32(pb.RangeRequest_DESCEND)
	whole := &wire.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}
	never := []wire.Compare{{Key: []byte("k"), Result: int32(pb.Compare_LESS)}}
	for name, r := range map[string]wire.RangeRequest{
		"newest key":       {SortTarget: byMod, SortOrder: descend, Limit: 1},
		"no sort order":    {SortTarget: byMod, Limit: 1},
		"changed since":    {MinModRevision: last},
		"created before":   {MaxCreateRevision: last - boundKeys + 1},
		"filter and limit": {MinModRevision: 1, Limit: 1},
	} {
		r.Key, r.RangeEnd = whole.Key, whole.RangeEnd
		if got := rangeOf(t, v, &r); len(got.Kvs) != 1 || v.RangeBound(&r) > boundValueBytes+100 {
			t.Errorf("%s: %d keys within a bound of %d", name, len(got.Kvs), v.RangeBound(&r))
		}
		txn := &wire.TxnRequest{
			Compare: never, Success: []wire.RequestOp{{Range: whole}}, Failure: []wire.RequestOp{{Range: &r}},
		}
		body, err := v.Txn(txn)
		if bound := v.TxnBound(txn); err != nil || int64(cap(body)) > bound || bound > boundValueBytes+200 {
			t.Errorf("%s in a transaction: a buffer of %d bytes within a bound of %d: %v", name, cap(body), bound, err)
		}
	}
}

// rangeOf fails if a response exceeds its bound.
func TestBoundOfLargeRangesIsNeverTooSmall(t *testing.T) {
	s, publish := numberedStore(t, 0)
	random := rand.New(rand.NewPCG(1, 2))
	for range 3 * boundKeys {
		mustPut(t, s, numberedKey(random.IntN(boundKeys)), strings.Repeat("v", random.IntN(1<<random.IntN(14))))
	}
	last := s.Revision()
	v := publish()
	sometimes := func(n int64) int64 { return random.Int64N(n) * (random.Int64N(3) / 2) }
	for range 2000 {
		rangeOf(t, v, &wire.RangeRequest{
			Key: []byte("k"), RangeEnd: []byte("l"), Revision: sometimes(last), Limit: random.Int64N(20),
			SortTarget: random.Int32N(5), SortOrder: random.Int32N(3), KeysOnly: random.IntN(4) == 0,
			MinModRevision: sometimes(last), MaxModRevision: sometimes(last),
			MinCreateRevision: sometimes(last), MaxCreateRevision: sometimes(last),
		})
	}
}
