package quota

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/stages/wire"
)

// update is the API server's transaction, with a value that begins with start. A revision of 0 creates the key.
func update(key string, revision int64, start string, valueBytes int, failure ...wire.RequestOp) wire.RequestOp {
	op := txn(put(key, valueBytes))
	copy(op.Txn.Success[0].Put.Value, start)
	op.Txn.Compare = []wire.Compare{
		{Key: []byte(key), Target: int32(pb.Compare_MOD), Operand: wire.OperandMod, Int: revision},
	}
	op.Txn.Failure = append(failure, wire.RequestOp{Range: &wire.RangeRequest{Key: []byte(key)}})
	return op
}

func TestKubernetesCanMarkObjectsForDeletionAboveAQuota(t *testing.T) {
	const protobuf = "k8s\x00"
	otherKey := update("a/1", 2, protobuf, 200)
	otherKey.Txn.Success[0].Put.Key = []byte("a/3")
	for name, c := range map[string]struct {
		op       wire.RequestOp
		admitted bool
	}{
		"protobuf":                {update("a/1", 2, protobuf, 200), true},
		"compressed":              {update("a/1", 2, "\x00k8s\x01", 200), true},
		"encrypted":               {update("a/1", 2, "k8s:enc:aescbc:v1:", 200), true},
		"custom resource":         {update("a/1", 2, `{"apiVersion":"example.com/v1"`, 200), true},
		"final status":            {update("a/1", 2, protobuf, 13<<10), true},
		"deleted meanwhile":       {update("a/3", 2, protobuf, 1<<20), true},
		"large growth":            {update("a/1", 2, protobuf, 17<<10), false},
		"new object":              {update("a/3", 0, protobuf, 200), false},
		"another client's value":  {update("a/1", 2, "", 200), false},
		"compare of another key":  {otherKey, false},
		"put in the other branch": {update("a/1", 1, protobuf, 200, put("a/3", 1)), false},
	} {
		store := newCluster(t, 0)
		m := store.member("")
		m.admits(txn(put("a/1", 100), put("a/2", 100)))
		m.tune("prefix=a/:keys-max=1,bytes-max=10")
		if m.admits(c.op) != c.admitted {
			t.Errorf("%s: want admitted to be %v", name, c.admitted)
		}
		if keys := store.used("a/").keys; keys != 2 {
			t.Errorf("%s: %d keys", name, keys)
		}
	}
}
