package rpc

import (
	"bytes"
	"fmt"
	"runtime"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"sluice/server/conn/clientconn"
	"sluice/server/rpc/response"
	"sluice/stages/courtesy"
	"sluice/stages/wire"
)

// An answer that waits for its client shows the values of its revision, though the store has long used their memory
// for others where it could.
func TestBorrowedValuesOutliveTheirKeys(t *testing.T) {
	const keys = 40
	s := newServer(t)
	fill(t, s, keys)
	buffers := response.NewPoisonPool()
	native := response.Requester{Caller: clientconn.Caller{Native: true}}
	g, err := s.budget.Acquire(t.Context(), native, 64<<20, buffers)
	if err != nil {
		t.Fatal(err)
	}
	a := response.NewBuilder(g, 64<<20)
	a.UseGrant(g, courtesy.Pace{})
	v := s.m.View()
	a.BorrowFrom(v.KV)
	err = v.KV.Range(&wire.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}, a)
	v.Release()
	if err != nil || buffers.Out() > 2 {
		t.Fatalf("%d chunks were copied instead of borrowed, %v", buffers.Out(), err)
	}
	kv, other := s.kv(t), make([]byte, 100<<10)
	for i := range 3 * keys {
		key := fmt.Appendf(nil, "k%03d", i%keys)
		if _, err := kv.Put(within(t), &pb.PutRequest{Key: key, Value: other}); err != nil {
			t.Fatal(err)
		}
		if i%10 == 0 {
			runtime.GC()
		}
	}
	r, got := a.Finish(), new(pb.RangeResponse)
	defer r.Free()
	if err := proto.Unmarshal(r.Bytes(), got); err != nil || len(got.Kvs) != keys {
		t.Fatalf("%d keys, %v", len(got.Kvs), err)
	}
	for _, x := range got.Kvs {
		if bytes.Count(x.Value, []byte("v")) != len(other) {
			t.Fatalf("the value of %s has changed", x.Key)
		}
	}
}
