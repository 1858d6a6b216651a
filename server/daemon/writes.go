package daemon

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"

	"sluice/server/h2"
	"sluice/stages/propose"
)

// writeLimit tells the transport which requests are writes, so that it can queue them under a memory limit.
func writeLimit(bytesMax int64) *h2.WriteLimit {
	return &h2.WriteLimit{IsWrite: isWrite, BytesMax: bytesMax, Queued: propose.Queued}
}

// isWrite leaves out revocations and compactions, which release something, and locks, whose handlers wait for other
// clients. A compressed transaction, whose request is nil, counts as a write.
func isWrite(method string, request []byte) bool {
	switch method {
	case pb.KV_Put_FullMethodName, pb.KV_DeleteRange_FullMethodName, pb.Lease_LeaseGrant_FullMethodName:
		return true
	case pb.KV_Txn_FullMethodName:
		return request == nil || txnWrites(request)
	}
	return false
}

// Fields of TxnRequest and RequestOp.
const fieldSuccess, fieldFailure, fieldRange = 2, 3, 1

// txnWrites reports whether an encoded transaction has an operation other than a range. That includes a nested
// transaction, which etcd proposes like a write.
func txnWrites(b []byte) bool {
	for len(b) > 0 {
		num, typ, tag := protowire.ConsumeTag(b)
		if tag < 0 {
			return false
		}
		n := protowire.ConsumeFieldValue(num, typ, b[tag:])
		if n < 0 {
			return false
		}
		if typ == protowire.BytesType && (num == fieldSuccess || num == fieldFailure) {
			op, _ := protowire.ConsumeBytes(b[tag:])
			if kind, _, _ := protowire.ConsumeTag(op); kind != fieldRange {
				return true
			}
		}
		b = b[tag+n:]
	}
	return false
}
