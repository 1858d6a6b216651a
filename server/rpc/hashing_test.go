package rpc

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sluice/tests/testkit/bubble"
)

const hashTime = 80 * time.Millisecond

// loginWithin reports whether a hash and the rest of the request end within the timeout.
func loginWithin(ctx context.Context, q *hashQueue, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := q.run(ctx, func() error {
		time.Sleep(hashTime)
		return nil
	})
	time.Sleep(10 * time.Millisecond)
	return err == nil && ctx.Err() == nil
}

func TestBurstOfLoginsIsAdmittedAtTheRateOfHashing(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const clients = 300
		ctx, cancel := context.WithTimeout(t.Context(), 2*clients*hashTime)
		defer cancel()
		q := newHashQueue(1)
		var admitted atomic.Int64
		var all sync.WaitGroup
		for seed := range uint64(clients) {
			all.Go(func() {
				for random := rand.New(rand.NewPCG(seed, 0)); ctx.Err() == nil; {
					time.Sleep(time.Duration(random.Int64N(int64(time.Second))))
					if loginWithin(ctx, q, 2*time.Second) {
						admitted.Add(1)
						return
					}
				}
			})
		}
		all.Wait()
		if admitted.Load() != clients {
			t.Errorf("%d of %d clients are in", admitted.Load(), clients)
		}
	})
}

func TestShortDeadlineIsMetWithoutAQueue(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		q := newHashQueue(1)
		for range 2 {
			if !loginWithin(t.Context(), q, hashTime*3/2) {
				t.Error("the login has failed")
			}
		}
	})
}

func TestFewLoginsThatAllFitTheirDeadlineSucceed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		q := newHashQueue(1)
		var all sync.WaitGroup
		for range 3 {
			all.Go(func() {
				if !loginWithin(t.Context(), q, 3*hashTime+20*time.Millisecond) {
					t.Error("a login has failed")
				}
			})
		}
		all.Wait()
	})
}
