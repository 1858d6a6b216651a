package mvcc

import (
	"math/bits"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/stages/wire"
)

// looseBoundMax is the size up to which a bound is not worth tightening.
const looseBoundMax = 32 << 10

// tightBound is bound, lowered to what a large range can return through its filters and limit. It reads no value.
func (st *state) tightBound(r *wire.RangeRequest) int64 {
	loose := st.bound(r)
	filter, byKey := hasFilter(r), r.SortTarget == int32(pb.RangeRequest_KEY)
	if loose <= looseBoundMax || !filter && (byKey || r.Limit <= 0) {
		return loose
	}
	candidates, d := int64(newest), ascending // the keys among which Range chooses
	switch {
	case r.Limit <= 0 || r.Limit == newest:
	case byKey:
		candidates, d = r.Limit, directionOf(r)
	case !filter && r.SortOrder == int32(pb.RangeRequest_NONE):
		candidates = r.Limit + 1
	}
	modOnly := wire.RangeRequest{MinModRevision: r.MinModRevision, MaxModRevision: r.MaxModRevision}
	var sizes sizeClasses
	st.visitIn(d, spanOf(r.Key, r.RangeEnd), st.at(r.Revision), func(f found) bool {
		known := r
		if !f.newest { // its create revision is only in the database
			known = &modOnly
		}
		if !st.passes(known, &f) {
			return true
		}
		size := rowBytes(f.size)
		if r.KeysOnly {
			size = min(size, keyRowBytes(int64(f.entry().keyBytes)))
		}
		sizes.add(size)
		if f.newest || r.MinCreateRevision == 0 && r.MaxCreateRevision == 0 { // it certainly passes
			candidates--
		}
		return candidates > 0
	})
	return min(loose, sizes.largest(r.Limit))
}

// sizeClasses is a histogram of row sizes by powers of two.
type sizeClasses [34]struct{ count, total, max int64 }

func (h *sizeClasses) add(size int64) {
	class := &h[bits.Len64(uint64(size))]
	class.count, class.total, class.max = class.count+1, class.total+size, max(class.max, size)
}

// largest bounds the sum of the n largest sizes, or of all if n is not positive. It is less than twice that sum.
func (h *sizeClasses) largest(n int64) (sum int64) {
	if n <= 0 {
		n = newest
	}
	for i := len(h) - 1; i >= 0 && n > 0; i-- {
		taken := min(n, h[i].count)
		sum += min(h[i].total, taken*h[i].max)
		n -= taken
	}
	return sum
}
