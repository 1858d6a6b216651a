package mvcc

import "sluice/stages/wire"

// counts are operations as etcd's metrics count them. A delete counts once, however many keys it removes. Every
// compare, and every lookup of a previous value, counts as a range.
type counts struct{ puts, deletes, ranges, txns int64 }

// add counts the operations of one of etcd's store transactions. It counts as a txn if it has more than one.
func (c *counts) add(ops counts) {
	c.puts += ops.puts
	c.deletes += ops.deletes
	c.ranges += ops.ranges
	if ops.puts+ops.deletes+ops.ranges > 1 {
		c.txns++
	}
}

// putRanges is the number of ranges that a put counts as.
func putRanges(r *wire.PutRequest) int64 {
	if r.PrevKV || r.IgnoreValue || r.IgnoreLease {
		return 1
	}
	return 0
}

// deleteRanges is the number of ranges that a delete counts as.
func deleteRanges(r *wire.DeleteRangeRequest) int64 {
	if r.PrevKV {
		return 1
	}
	return 0
}
