package concurrency

import (
	"context"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"sluice/internal/testkit/wait"
	"sluice/runtime/bubble"
	"sluice/stages/wire"
)

// busyLock is a Store in which an older key holds the lock.
type busyLock struct {
	Store
	queued bool   // the caller's key exists
	during func() // if set, runs before the outcome of Txn arrives
}

func (*busyLock) GrantLease(context.Context, int64) (int64, error) { return 7, nil }

func (*busyLock) Admit(ctx context.Context) (context.Context, error) { return ctx, nil }

func (s *busyLock) Txn(context.Context, *wire.TxnRequest) (*pb.TxnResponse, error) {
	s.queued = true
	if s.during != nil {
		s.during()
	}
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

func TestLaggingMemberKeepsTheKeyThatARetryMayWaitOn(t *testing.T) {
	for name, c := range map[string]struct {
		lease         int64
		before, after time.Duration // the wait for the outcome, around the cancellation
		kept          bool
	}{
		"late outcome":              {lease: 1, after: 101 * time.Millisecond, kept: true},
		"prompt outcome":            {lease: 1, after: 99 * time.Millisecond},
		"late cancellation":         {lease: 1, before: time.Second},
		"lease that no retry knows": {after: time.Second},
	} {
		bubble.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			store := &busyLock{during: func() {
				wait.Advance(c.before)
				cancel()
				wait.Advance(c.after)
			}}
			_, _, err := (&queue{store: store}).enqueue(ctx, []byte("lock"), c.lease, nil)
			if err == nil || store.queued != c.kept {
				t.Errorf("%s: the error is %v, and the key exists: %v", name, err, store.queued)
			}
		})
	}
}
