package mvcc

import (
	"bytes"
	"iter"

	"sluice/stages/wire"
)

// floor returns a lower bound of the response to r, from the index alone. It holds at any point of the transaction,
// because it leaves out the keys that the transaction writes. Ranges whose size the index does not know count as 0.
func (t *txn) floor(r *wire.TxnRequest) (n int64) {
	var written []span
	for op := range t.operations(r) {
		switch {
		case op.Put != nil:
			written = append(written, spanOf(op.Put.Key, nil))
		case op.Delete != nil:
			written = append(written, spanOf(op.Delete.Key, op.Delete.RangeEnd))
		}
	}
	for op := range t.operations(r) {
		q := op.Range
		if q == nil || q.CountOnly || q.KeysOnly || hasFilter(q) || q.Limit > 0 && (len(written) > 0 || !inKeyOrder(q)) {
			continue
		}
		size := t.st.bound(q) // exact for such a range
		for _, w := range written {
			if common, ok := overlap(q, w); ok {
				size -= t.st.bound(&common)
			}
		}
		n += max(size, 0)
	}
	return n
}

// operations iterates over the operations on the path that decide chose, nested ones included.
func (t *txn) operations(r *wire.TxnRequest) iter.Seq[*wire.RequestOp] {
	return func(yield func(*wire.RequestOp) bool) {
		walk := txn{path: t.path}
		walk.yieldOperations(r, yield)
	}
}

func (t *txn) yieldOperations(r *wire.TxnRequest, yield func(*wire.RequestOp) bool) bool {
	ops := branch(r, t.taken())
	for i := range ops {
		if !yield(&ops[i]) || ops[i].Txn != nil && !t.yieldOperations(ops[i].Txn, yield) {
			return false
		}
	}
	return true
}

// overlap returns the part of q that reads keys of w.
func overlap(q *wire.RangeRequest, w span) (common wire.RangeRequest, ok bool) {
	read := spanOf(q.Key, q.RangeEnd)
	common = *q
	switch {
	case read.single:
		return common, w.contains(q.Key)
	case w.single:
		common.Key, common.RangeEnd = w.from, nil
		return common, read.contains(w.from)
	}
	if bytes.Compare(w.from, read.from) > 0 {
		common.Key = w.from
	}
	if w.to != nil && (read.to == nil || bytes.Compare(w.to, read.to) < 0) {
		common.RangeEnd = w.to
	}
	return common, true
}
