package rpc

import (
	"context"
	"testing"

	"google.golang.org/grpc/status"

	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/internal/concurrency"
	"sluice/server/rpc/lockpb"
)

// queueCall is a Lock or Campaign on the queue "m". It bypasses gRPC, so it returns only after its cleanup.
type queueCall func(ctx context.Context, q *queueTest, lease int64, value string) error

func lockDirectly(ctx context.Context, q *queueTest, lease int64, _ string) error {
	server := concurrency.NewLockServer(localStore{q.Server}, q.logger)
	_, err := server.Lock(ctx, &lockpb.LockRequest{Name: []byte("m"), Lease: lease})
	return err
}

func campaignDirectly(ctx context.Context, q *queueTest, lease int64, value string) error {
	server := concurrency.NewElectionServer(localStore{q.Server}, q.logger)
	_, err := server.Campaign(ctx, &electionpb.CampaignRequest{Name: []byte("m"), Lease: lease, Value: []byte(value)})
	return err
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
	for name, call := range map[string]queueCall{"lock": lockDirectly, "campaign": campaignDirectly} {
		for state, held := range map[string]bool{"free": false, "held": true} {
			t.Run(name+"/"+state, func(t *testing.T) {
				q := newQueueTest(t, 1, 2)
				if held {
					q.succeed("holder", call(q.ctx, q, 1, ""))
				}
				ctx, cancel := context.WithCancel(q.ctx)
				defer cancel()
				retried := false
				beforeProposals(q, cancel, func() {
					q.unlocked("m/1")
					q.succeed("retry", call(q.ctx, q, 2, ""))
					retried = true
				})
				q.mustBe("cancelled", call(ctx, q, 2, ""), status.FromContextError(context.Canceled).Err())
				if keys := q.keys(); keys != "m/2" || !retried {
					t.Errorf("the keys are %q, want the retry's m/2; retried before the cleanup: %v", keys, retried)
				}
			})
		}
	}
}

func TestLeaderKeepsLeadingIfItCancelsAnotherCampaign(t *testing.T) {
	q := newQueueTest(t, 1)
	q.succeed("first", campaignDirectly(q.ctx, q, 1, "one"))
	ctx, cancel := context.WithCancel(q.ctx)
	defer cancel()
	beforeProposals(q, func() {}, func() {
		cancel()
		q.m.refuse.Store(&context.Canceled)
	}, func() { q.m.refuse.Store(nil) })
	q.mustBe("again", campaignDirectly(ctx, q, 1, "two"), status.FromContextError(context.Canceled).Err())
	if keys := q.keys(); keys != "m/1" {
		t.Errorf("the keys are %q, want the leader's m/1", keys)
	}
}
