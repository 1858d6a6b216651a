package rpc

import (
	"context"
	"testing"

	"go.uber.org/zap"

	"sluice/server/rpc/internal/concurrency"
	"sluice/server/rpc/lockpb"
)

// uniqueKeys is the store of a cluster in which every member supports unique lock keys.
type uniqueKeys struct{ concurrency.Store }

func (uniqueKeys) UniqueLockKeys() bool { return true }

func lockKey(ctx context.Context, store concurrency.Store, name string, lease int64) (string, error) {
	request := &lockpb.LockRequest{Name: []byte(name), Lease: lease}
	r, err := concurrency.NewLockServer(store, zap.NewNop(), nil).Lock(ctx, request)
	return string(r.GetKey()), err
}

func TestRetryFindsItsKeyWhicheverKindItWouldCreate(t *testing.T) {
	q := newQueueTest(t, 1)
	stores := []concurrency.Store{localStore{q.Server}, uniqueKeys{localStore{q.Server}}}
	for _, first := range stores {
		key, err := lockKey(q.ctx, first, "m", 1)
		q.succeed("lock", err)
		for _, retry := range stores {
			again, err := lockKey(q.ctx, retry, "m", 1)
			q.succeed("retry", err)
			q.wantKeys(again)
		}
		q.wantKeys(key)
		q.unlocked(key)
	}
}

func TestLateEnqueueAddsNoSecondKeyForItsLease(t *testing.T) {
	q := newQueueTest(t, 1)
	lagging := &delayingStore{localStore: localStore{q.Server}}
	_, err := lockKey(q.ctx, uniqueKeys{lagging}, "m", 1)
	q.mustBe("lock", err, unknown("etcdserver: request timed out"))
	key, err := lockKey(q.ctx, uniqueKeys{localStore{q.Server}}, "m", 1)
	q.succeed("retry", err)
	lagging.deliver(q)
	q.wantKeys(key)
}

func TestLockDoesNotAdoptTheKeyOfANestedName(t *testing.T) {
	q := newQueueTest(t, 1, 2)
	q.put("m/1-a/2", 2)
	_, result := q.begin("m/1", func(ctx context.Context) error { return q.acquire(ctx, "m", 1) })
	q.wantKeys("m/1 m/1-a/2")
	q.unlocked("m/1-a/2")
	q.succeed("lock", <-result)
}
