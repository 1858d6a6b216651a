package proxy

import (
	"context"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"sluice/mailbox"
)

// departingKV ends a stream while the permission check of a create is in flight.
type departingKV struct {
	pb.KVClient
	depart func()
}

func (kv departingKV) Txn(ctx context.Context, r *pb.TxnRequest, _ ...grpc.CallOption) (*pb.TxnResponse, error) {
	defer kv.depart()
	return kv.KVClient.Txn(ctx, r)
}

func TestCreateAfterTheStreamEndedLeavesNoWatcher(t *testing.T) {
	p, _ := startProxy(t, startMember(t), nil)
	s := &watchStream{
		hub: p.hub, watchers: map[int64]*watcher{}, out: mailbox.New[delivery](mailbox.Config{Name: "watch", Capacity: 1}),
	}
	s.ctx, s.end = context.WithCancelCause(patient(t))
	s.kv = departingKV{pb.NewKVClient(p.conn), s.leave}
	if err := s.create(&pb.WatchCreateRequest{Key: []byte("k")}); err == nil || p.hub.feeds() != 0 {
		t.Errorf("create returned %v and left %d watches on the member", err, p.hub.feeds())
	}
}
