package wire

import (
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestOnlyPutsDeletesAndTransactionsWriteKeys(t *testing.T) {
	key := []byte("k")
	put := (&Request{ID: 1, Put: &PutRequest{Key: key}, Trace: someTrace()}).Append(nil)
	revoke := (&Request{ID: 1, Other: &pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: 1}}}).Append(nil)
	for name, c := range map[string]struct {
		data []byte
		want bool
	}{
		"a traced put":         {put, true},
		"a delete":             {(&Request{ID: 1, DeleteRange: &DeleteRangeRequest{Key: key}}).Append(nil), true},
		"a transaction":        {(&Request{ID: 1, Txn: &TxnRequest{}}).Append(nil), true},
		"a compaction":         {(&Request{ID: 1, Compaction: &CompactionRequest{Revision: 1}}).Append(nil), false},
		"a revocation":         {revoke, false},
		"a put and revocation": {slices.Concat(put, revoke), false},
		"a truncated put":      {put[:len(put)-1], false},
		"a leader's empty one": {nil, false},
	} {
		if got := WritesKeys(c.data); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
