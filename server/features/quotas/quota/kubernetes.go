package quota

import (
	"bytes"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/stages/apply/mvcc"
	"sluice/stages/wire"
)

// updateGrowthMax is the growth up to which a Kubernetes update is exempt. The largest step of a deletion is a pod's
// final status, with up to 12 KiB of termination messages.
const updateGrowthMax = 16 << 10

// isSmallKubernetesUpdate reports whether op updates a Kubernetes object and adds little to it.
//
// Kubernetes makes an object longer before it deletes it: it stores a deletion timestamp, conditions and a final
// status. If a quota refused those updates, a full prefix could never be emptied. They cannot be told from other
// updates, because the value may be encrypted.
func isSmallKubernetesUpdate(v *mvcc.View, op wire.RequestOp) bool {
	t := op.Txn
	if t == nil || len(t.Compare) != 1 || len(t.Success) != 1 || t.Success[0].Put == nil {
		return false
	}
	put := t.Success[0].Put
	failure := wire.RequestOp{Txn: &wire.TxnRequest{Success: t.Failure}}
	if !requiresKey(&t.Compare[0], put.Key) || anyPut(failure, func(*wire.PutRequest) bool { return true }) ||
		!isKubernetesObject(put.Value) {
		return false
	}
	// If the key is gone, the compare fails, and that is the response that the API server needs.
	missing, added := v.Growth(put)
	return missing > 0 || added <= updateGrowthMax
}

// requiresKey reports whether c holds only for one revision of key, so that it fails if the key does not exist.
func requiresKey(c *wire.Compare, key []byte) bool {
	return c.Target == int32(pb.Compare_MOD) && c.Result == int32(pb.Compare_EQUAL) &&
		c.Operand == wire.OperandMod && c.Int > 0 && bytes.Equal(c.Key, key) && len(c.RangeEnd) == 0
}

// isKubernetesObject recognizes protobuf, encrypted and compressed values by their start, and JSON and CBOR by a
// field's name.
func isKubernetesObject(value []byte) bool {
	return bytes.HasPrefix(value, []byte("k8s")) || bytes.HasPrefix(value, []byte("\x00k8s")) ||
		bytes.Contains(value, []byte("apiVersion"))
}
