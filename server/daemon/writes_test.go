package daemon

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

func TestOnlyRequestsThatAddToTheLogAreQueued(t *testing.T) {
	get := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte("k")}}}
	put := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("k")}}}
	compare := []*pb.Compare{{Key: []byte("k")}}
	for _, c := range []struct {
		txn  *pb.TxnRequest
		want bool
	}{
		{&pb.TxnRequest{Compare: compare}, false},
		{&pb.TxnRequest{Compare: compare, Success: []*pb.RequestOp{get}, Failure: []*pb.RequestOp{get}}, false},
		{&pb.TxnRequest{Compare: compare, Success: []*pb.RequestOp{get, put}}, true},
		{&pb.TxnRequest{Success: []*pb.RequestOp{get}, Failure: []*pb.RequestOp{put}}, true},
	} {
		request, err := proto.Marshal(c.txn)
		if err != nil {
			t.Fatal(err)
		}
		if got := isWrite(pb.KV_Txn_FullMethodName, request); got != c.want {
			t.Errorf("%v is a write: %t", c.txn, got)
		}
		if isWrite(pb.KV_Txn_FullMethodName, request[:1]) {
			t.Error("a truncated transaction is a write")
		}
	}
	for method, want := range map[string]bool{
		pb.KV_Put_FullMethodName: true, pb.KV_Txn_FullMethodName: true, pb.Lease_LeaseGrant_FullMethodName: true,
		pb.KV_Range_FullMethodName: false, pb.Lease_LeaseRevoke_FullMethodName: false,
	} {
		if got := isWrite(method, nil); got != want {
			t.Errorf("a compressed call of %s is a write: %t", method, got)
		}
	}
}
