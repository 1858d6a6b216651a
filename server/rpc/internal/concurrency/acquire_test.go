package concurrency

import (
	"context"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

// freeLock is a Store in which nobody else wants the lock.
type freeLock struct {
	Store
	commit time.Duration // between the creation of the key and the outcome
	queued bool          // the caller's key exists
}

func (*freeLock) Admit(ctx context.Context) (context.Context, error) { return ctx, nil }

func (s *freeLock) Txn(ctx context.Context, _ *wire.TxnRequest) (*pb.TxnResponse, error) {
	s.queued = true
	wait.Advance(s.commit)
	head := &pb.ResponseOp_ResponseRange{ResponseRange: &pb.RangeResponse{Kvs: []*mvccpb.KeyValue{{CreateRevision: 3}}}}
	responses := []*pb.ResponseOp{{}, {Response: head}}
	return &pb.TxnResponse{Header: &pb.ResponseHeader{Revision: 3}, Succeeded: true, Responses: responses}, ctx.Err()
}

func (s *freeLock) RootTxn(ctx context.Context, _ *wire.TxnRequest) error {
	if ctx.Err() == nil {
		s.queued = false
	}
	return ctx.Err()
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

func TestNoCancellationFallsBetweenTheCleanupAndTheError(t *testing.T) {
	for calls := range 4 {
		bubble.Test(t, func(t *testing.T) {
			store := &freeLock{}
			_, err := (&queue{store: store}).acquire(&cancelledLater{t.Context(), calls}, claim{lease: 1})
			if store.queued != (err == nil) {
				t.Errorf("cancelled after %d checks: the error is %v, and the key exists: %v", calls, err, store.queued)
			}
		})
	}
}

func TestLockIsGrantedOnlyIfTheResponseHasTimeToArrive(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		timeout, commit time.Duration
		granted         bool
	}{
		{1000 * ms, 950 * ms, true},
		{1000 * ms, 951 * ms, false},
		{1000 * ms, 5000 * ms, false},
		{10 * ms, 5 * ms, true},
		{10 * ms, 6 * ms, false},
	} {
		bubble.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
			defer cancel()
			store := &freeLock{commit: c.commit}
			_, err := (&queue{store: store}).acquire(ctx, claim{lease: 1})
			if (err == nil) != c.granted || store.queued != c.granted {
				t.Errorf("%+v: the error is %v, and the key exists: %v", c, err, store.queued)
			}
		})
	}
}
