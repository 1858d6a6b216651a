package readlimit

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sluice/stages/propose"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

func limiter(rules ...propose.Share) (l *Limiter, change func(...propose.Share)) {
	var current atomic.Pointer[propose.Shares]
	change = func(rules ...propose.Share) { current.Store(propose.NewShares(rules, nil)) }
	change(rules...)
	return &Limiter{Shares: current.Load}, change
}

func ofUser(name string, rate int64) propose.Share {
	return propose.Share{OfUser: true, User: name, ReadBytesPerSecond: rate}
}

// read returns how long a read of one key has waited.
func read(ctx context.Context, l *Limiter, user string, bytes int64) (time.Duration, error) {
	began := time.Now()
	_, err := l.Wait(ctx, user, func(string) int64 { return bytes })
	return time.Since(began), err
}

func TestConcurrentReadersShareTheRate(t *testing.T) {
	for _, size := range []int64{10, 1000, 5000} {
		bubble.Test(t, func(t *testing.T) {
			l, _ := limiter(ofUser("batch", 1000))
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Second)
			defer cancel()
			var total atomic.Int64
			var readers sync.WaitGroup
			for range 50 {
				readers.Go(func() {
					for _, err := read(ctx, l, "batch", size); err == nil; _, err = read(ctx, l, "batch", size) {
						total.Add(size)
					}
				})
			}
			wait.Advance(time.Second)
			if waited, err := read(ctx, l, "app", 1<<30); waited > 0 || err != nil || l.Gate.Stats().Waiting != 50 {
				t.Errorf("another user waited %v: %v; gate: %+v", waited, err, l.Gate.Stats())
			}
			readers.Wait()
			if n := total.Load(); n < 100_000 || n > 101_000 || l.Gate.Stats().Waiting != 0 {
				t.Errorf("reads of %d bytes passed %d in 100 s; gate: %+v", size, n, l.Gate.Stats())
			}
		})
	}
}

func TestSmallReadWaitsForNoLargeOneEvenIfThatGivesUp(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		l, _ := limiter(propose.Share{Prefix: "/a/", ReadBytesPerSecond: 10_000})
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		var heavy sync.WaitGroup
		for range 20 {
			heavy.Go(func() {
				if _, err := read(ctx, l, "batch", 1<<62); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("got %v", err)
				}
			})
		}
		for range 30 {
			wait.Advance(250 * time.Millisecond)
			if waited, err := read(t.Context(), l, "app", 100); waited > 2*packet || err != nil {
				t.Errorf("a small read waited %v: %v", waited, err)
			}
		}
		heavy.Wait()
	})
}

func TestWaitingReadsFollowAChangeOfTheRules(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		l, change := limiter(ofUser("batch", 1))
		time.AfterFunc(time.Second, func() { change() })
		var readers sync.WaitGroup
		for range 10 {
			readers.Go(func() {
				if waited, err := read(t.Context(), l, "batch", 1<<20); waited > time.Second+packet || err != nil {
					t.Errorf("waited %v: %v", waited, err)
				}
			})
		}
		readers.Wait()
	})
}

func TestStrictestRuleAppliesAndOutlastsAChangeOfAnother(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		strict := propose.Share{Prefix: "/a/", ReadBytesPerSecond: 10}
		l, change := limiter(propose.Share{Weight: 50}, ofUser("batch", 20), strict)
		time.AfterFunc(5*time.Second, func() { change(strict) })
		if waited, err := read(t.Context(), l, "batch", 100); waited != 9*time.Second || err != nil {
			t.Errorf("waited %v: %v", waited, err)
		}
	})
}
