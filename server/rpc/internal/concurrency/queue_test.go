package concurrency

import (
	"context"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"sluice/stages/wire"
)

// busyLock is a Store in which an older key holds the lock.
type busyLock struct {
	Store
	queued bool // the caller's key exists
}

func (*busyLock) Admit(ctx context.Context) (context.Context, error) { return ctx, nil }

func (s *busyLock) Txn(context.Context, *wire.TxnRequest) (*pb.TxnResponse, error) {
	s.queued = true
	owner := &pb.ResponseOp_ResponseRange{ResponseRange: &pb.RangeResponse{Kvs: []*mvccpb.KeyValue{{CreateRevision: 2}}}}
	responses := []*pb.ResponseOp{{}, {Response: owner}}
	return &pb.TxnResponse{Header: &pb.ResponseHeader{Revision: 3}, Succeeded: true, Responses: responses}, nil
}

func (s *busyLock) RootTxn(context.Context, *wire.TxnRequest) error {
	s.queued = false
	return nil
}

// cancelledLater is a context that is cancelled after some calls of Err.
type cancelledLater struct {
	context.Context
	calls int
}

func (c *cancelledLater) Err() error {
	c.calls--
	if c.calls < 0 {
		return context.Canceled
	}
	return nil
}

func TestCallThatIsCancelledWhileItEntersTheQueueLeavesNoKey(t *testing.T) {
	for calls := range 3 {
		store := &busyLock{}
		_, _, err := (&queue{store: store}).enqueue(&cancelledLater{t.Context(), calls}, []byte("lock"), 1, nil)
		if store.queued != (err == nil) {
			t.Errorf("cancelled after %d checks: the error is %v, and the key exists: %v", calls, err, store.queued)
		}
	}
}
