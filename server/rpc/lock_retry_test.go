package rpc

import (
	"context"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"
	"google.golang.org/grpc/status"

	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/internal/concurrency"
	"sluice/server/rpc/lockpb"
	"sluice/stages/propose"
	"sluice/stages/wire"
)

// queueCall is a Lock or Campaign on the queue "m". It bypasses gRPC, so it returns only after its cleanup.
type queueCall func(ctx context.Context, store concurrency.Store, lease int64, value string) error

var queueCalls = map[string]queueCall{"lock": lockDirectly, "campaign": campaignDirectly}

func lockDirectly(ctx context.Context, store concurrency.Store, lease int64, _ string) error {
	server := concurrency.NewLockServer(store, zap.NewNop(), nil)
	_, err := server.Lock(ctx, &lockpb.LockRequest{Name: []byte("m"), Lease: lease})
	return err
}

func campaignDirectly(ctx context.Context, store concurrency.Store, lease int64, value string) error {
	server := concurrency.NewElectionServer(store, zap.NewNop())
	_, err := server.Campaign(ctx, &electionpb.CampaignRequest{Name: []byte("m"), Lease: lease, Value: []byte(value)})
	return err
}

// cancellingStore cancels a call just before the call learns the outcome of a transaction.
type cancellingStore struct {
	localStore
	cancel context.CancelFunc
}

func (s cancellingStore) Txn(ctx context.Context, r *wire.TxnRequest) (*pb.TxnResponse, error) {
	defer s.cancel()
	return s.localStore.Txn(ctx, r)
}

// cancelEarly makes a call, and cancels it while it enters the queue.
func (q *queueTest) cancelEarly(call queueCall, lease int64) {
	q.t.Helper()
	ctx, cancel := context.WithCancel(q.ctx)
	defer cancel()
	err := call(ctx, cancellingStore{localStore{q.Server}, cancel}, lease, "")
	q.mustBe("cancelled", err, status.FromContextError(context.Canceled).Err())
}

// beforeProposals runs one step before each of the next proposals. A step's own proposals do not count.
func beforeProposals(q *queueTest, steps ...func()) {
	if len(steps) == 0 {
		return
	}
	hook := func() {
		q.m.proposing.Store(nil)
		steps[0]()
		beforeProposals(q, steps[1:]...)
	}
	q.m.proposing.Store(&hook)
}

// A retry on another member can overtake the cleanup of the cancelled call.
func TestCancelledCallDoesNotDeleteTheKeyThatItsRetryHolds(t *testing.T) {
	for name, call := range queueCalls {
		for state, held := range map[string]bool{"free": false, "held": true} {
			t.Run(name+"/"+state, func(t *testing.T) {
				q := newQueueTest(t, 1, 2)
				store := localStore{q.Server}
				if held {
					q.succeed("holder", call(q.ctx, store, 1, ""))
				}
				retried := false
				beforeProposals(q, func() {}, func() {
					q.unlocked("m/1")
					q.succeed("retry", call(q.ctx, store, 2, ""))
					retried = true
				})
				q.cancelEarly(call, 2)
				if keys := q.keys(); keys != "m/2" || !retried {
					t.Errorf("the keys are %q, want the retry's m/2; retried before the cleanup: %v", keys, retried)
				}
			})
		}
	}
}

// A paused member can begin a call long after the client has cancelled it and retried.
func TestCancelledCallDoesNotDeleteTheKeyOnWhichAnotherCallWaits(t *testing.T) {
	for name, call := range queueCalls {
		t.Run(name, func(t *testing.T) {
			q := newQueueTest(t, 1, 2)
			store := localStore{q.Server}
			q.succeed("holder", call(q.ctx, store, 1, ""))
			_, retry := q.begin("m/2", func(ctx context.Context) error { return call(ctx, store, 2, "") })
			q.cancelEarly(call, 2)
			q.unlocked("m/1")
			q.succeed("retry", <-retry)
		})
	}
}

func TestCancelledCallWithoutALeaseRemovesItsKeyEvenIfItIsFirst(t *testing.T) {
	for name, call := range queueCalls {
		q := newQueueTest(t)
		q.cancelEarly(call, 0)
		if keys := q.keys(); keys != "" {
			t.Errorf("%s: the keys %q remain", name, keys)
		}
	}
}

// An earlier call may have returned the first key as held. Any other key leaves with the last call that used it.
func TestCancelledRepetitionLeavesOnlyTheFirstKey(t *testing.T) {
	for name, call := range queueCalls {
		q := newQueueTest(t, 1, 2)
		store := localStore{q.Server}
		q.succeed("holder", call(q.ctx, store, 1, "one"))
		q.put("m/2", 2) // as a killed member leaves it
		for _, lease := range []int64{1, 2} {
			q.cancelAfterMark(call, lease)
		}
		if keys := q.keys(); keys != "m/1" {
			t.Errorf("%s: the keys are %q, want the holder's m/1", name, keys)
		}
	}
}

func TestCallThatIsAlreadyCancelledCreatesNoKey(t *testing.T) {
	for name, call := range queueCalls {
		q := newQueueTest(t, 1)
		ctx, cancel := context.WithCancel(q.ctx)
		cancel()
		q.mustBe(name, call(ctx, localStore{q.Server}, 1, ""), status.FromContextError(context.Canceled).Err())
		if keys := q.keys(); keys != "" {
			t.Errorf("%s: the keys %q remain", name, keys)
		}
	}
}

func TestCallWhoseWaitFailsRemovesItsKey(t *testing.T) {
	for name, call := range queueCalls {
		for _, failure := range []error{propose.ErrTimeout, propose.ErrLeaderChanged, propose.ErrTooManyRequests} {
			for _, lease := range []int64{0, 2} {
				q := newQueueTest(t, 1, 2)
				store := localStore{q.Server}
				q.succeed("holder", call(q.ctx, store, 1, ""))
				q.m.reading.Store(new(func() error { return failure }))
				err := call(q.ctx, store, lease, "")
				if keys := q.keys(); err == nil || keys != "m/1" {
					t.Errorf("%s with lease %d, %v: the error is %v, and the keys are %q", name, lease, failure, err, keys)
				}
			}
		}
	}
}
