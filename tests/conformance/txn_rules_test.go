//go:build integration || long

package conformance

import (
	"bytes"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// leafOps returns the operations in op at any depth, from both branches of nested transactions.
func leafOps(ops ...*pb.RequestOp) (leaves []*pb.RequestOp) {
	for _, op := range ops {
		if txn := op.GetRequestTxn(); txn != nil {
			leaves = append(leaves, leafOps(slices.Concat(txn.Success, txn.Failure)...)...)
		} else {
			leaves = append(leaves, op)
		}
	}
	return leaves
}

// orderedPairs calls fn for every two operations of r that can run in this order in one execution.
func orderedPairs(r *pb.TxnRequest, fn func(first, second *pb.RequestOp)) {
	for _, branch := range [][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
		for i, op := range branch {
			orderedPairs(op.GetRequestTxn(), fn)
			for _, first := range leafOps(op) {
				for _, second := range leafOps(branch[i+1:]...) {
					fn(first, second)
				}
			}
		}
	}
}

// putsAfterOpenDelete calls fn for every put of r that follows an unbounded delete of its key.
func putsAfterOpenDelete(r *pb.TxnRequest, fn func(*pb.DeleteRangeRequest, *pb.PutRequest)) {
	orderedPairs(r, func(first, second *pb.RequestOp) {
		del, put := first.GetRequestDeleteRange(), second.GetRequestPut()
		if put != nil && string(del.GetRangeEnd()) == "\x00" && bytes.Compare(put.Key, del.Key) >= 0 {
			fn(del, put)
		}
	})
}

// closeDeletes limits an unbounded delete to one key if a later put is in its range. Otherwise etcd crashes: at once
// if the put needs the old value or lease, or else after a compaction at that revision.
func closeDeletes(r *pb.TxnRequest) {
	putsAfterOpenDelete(r, func(del *pb.DeleteRangeRequest, _ *pb.PutRequest) { del.RangeEnd = nil })
}

// etcdEquivalent returns the request to which etcd must respond as Sluice responds to m. It models the two
// intended differences in transactions: a negative revision means the current one, and a put followed by a bounded
// delete of its key is a duplicate key even across nested transactions.
func etcdEquivalent(m proto.Message) proto.Message {
	r, ok := m.(*pb.TxnRequest)
	if !ok {
		return m
	}
	r = proto.CloneOf(r)
	for _, op := range leafOps(slices.Concat(r.Success, r.Failure)...) {
		if get := op.GetRequestRange(); get != nil {
			get.Revision = max(get.Revision, 0)
		}
	}
	var duplicate *pb.RequestOp
	orderedPairs(r, func(first, second *pb.RequestOp) {
		put, del := first.GetRequestPut(), second.GetRequestDeleteRange()
		if put == nil || del == nil {
			return
		}
		key, from, end := string(put.Key), string(del.Key), string(del.RangeEnd)
		if end == "" && key == from || from <= key && key < end {
			duplicate = first
		}
	})
	if duplicate != nil {
		r.Failure = append(r.Failure, duplicate, duplicate)
	}
	return r
}

// request returns the form of m to send to s.
func (p *pair) request(s *party, m proto.Message) proto.Message {
	if s == p.ref {
		return etcdEquivalent(m)
	}
	return m
}
