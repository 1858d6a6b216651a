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
	queued bool          // the caller's key exists
	lag    time.Duration // between the creation of the key and the outcome
	outage time.Duration // before the transaction can be proposed
	awaits bool          // a proposed transaction ignores its context, as it does under a prefix quota
}

func (*busyLock) GrantLease(context.Context, int64) (int64, error) { return 7, nil }

func (*busyLock) Admit(ctx context.Context) (context.Context, error) { return ctx, nil }

func (s *busyLock) Txn(ctx context.Context, _ *wire.TxnRequest) (*pb.TxnResponse, error) {
	wait.Advance(s.outage)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	s.queued = true
	wait.Advance(s.lag)
	if ctx.Err() != nil && !s.awaits {
		return nil, ctx.Err()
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

func TestNoCancellationFallsBetweenTheCleanupAndTheError(t *testing.T) {
	for calls := range 4 {
		bubble.Test(t, func(t *testing.T) {
			store := &busyLock{}
			_, _, err := (&queue{store: store}).enqueue(&cancelledLater{t.Context(), calls}, []byte("lock"), 1, nil)
			if store.queued != (err == nil) {
				t.Errorf("cancelled after %d checks: the error is %v, and the key exists: %v", calls, err, store.queued)
			}
		})
	}
}

func TestCancelledCallProposesNothingOnceARetryMayShareItsKey(t *testing.T) {
	const timeout = time.Second
	for name, c := range map[string]struct {
		store busyLock
		lease int64
		kept  bool
	}{
		"prompt outcome":            {store: busyLock{lag: timeout + 99*time.Millisecond}, lease: 1},
		"late outcome":              {store: busyLock{lag: timeout + 101*time.Millisecond}, lease: 1, kept: true},
		"late, awaited outcome":     {store: busyLock{lag: 2 * timeout, awaits: true}, lease: 1, kept: true},
		"late proposal":             {store: busyLock{outage: 2 * timeout}, lease: 1},
		"lease that no retry knows": {store: busyLock{lag: 2 * timeout}},
	} {
		bubble.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			_, _, err := (&queue{store: &c.store}).enqueue(ctx, []byte("lock"), c.lease, nil)
			if err == nil || c.store.queued != c.kept {
				t.Errorf("%s: the error is %v, and the key exists: %v", name, err, c.store.queued)
			}
		})
	}
}
