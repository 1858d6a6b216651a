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
			if waited, err := read(t.Context(), l, "app", 100); waited > 40*time.Millisecond || err != nil {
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
				waited, err := read(t.Context(), l, "batch", 1<<20)
				if waited > time.Second+rulesInterval || err != nil {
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

// The readers give up after 5 s, by a deadline or by hanging up, and try again soon.
func TestCrowdOfReadersGetsTheRateAndDelaysNoSmallRead(t *testing.T) {
	const bytesPerSecond, duration, patience = 1 << 20, time.Minute, 5 * time.Second
	for _, c := range []struct {
		readers  int
		size     int64
		deadline bool
	}{{30, 400_000, true}, {30, 200_000, true}, {300, 200_000, true}, {300, 200_000, false}, {300, 2 << 20, true}} {
		bubble.Test(t, func(t *testing.T) {
			l, _ := limiter(propose.Share{Prefix: "/p/", ReadBytesPerSecond: bytesPerSecond})
			list := func() error {
				ctx, cancel := context.WithCancel(t.Context())
				defer time.AfterFunc(patience, cancel).Stop()
				if c.deadline {
					ctx, cancel = context.WithTimeout(ctx, patience)
				}
				defer cancel()
				_, err := read(ctx, l, "fleet", c.size)
				return err
			}
			var total atomic.Int64
			var readers sync.WaitGroup
			end := time.Now().Add(duration)
			for i := range c.readers {
				readers.Go(func() {
					time.Sleep(time.Duration(i) * 17 * time.Millisecond)
					for time.Now().Before(end) {
						if list() != nil {
							time.Sleep(300 * time.Millisecond)
						} else if time.Now().Before(end) {
							total.Add(c.size)
						}
					}
				})
			}
			var slowest time.Duration
			for time.Now().Before(end) {
				waited, _ := read(t.Context(), l, "app", 10) // its context does not end
				slowest = max(slowest, waited)
				wait.Advance(time.Second)
			}
			readers.Wait()
			share := float64(total.Load()) / (bytesPerSecond * duration.Seconds())
			if share < 0.9 || share > 1.02 || slowest > 0 {
				t.Errorf("%+v: the readers got %.2f of the rate, and a small read waited %v", c, share, slowest)
			}
		})
	}
}

func TestReadsOfAllSizesShareOneRate(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		l, _ := limiter(ofUser("batch", 1000))
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Second)
		defer cancel()
		var total atomic.Int64
		var readers sync.WaitGroup
		for size, pause := range map[int64]time.Duration{10: 40 * time.Millisecond, 200: time.Second, 3000: 0} {
			readers.Go(func() {
				for {
					_, err := read(ctx, l, "batch", size)
					if err != nil || ctx.Err() != nil {
						return
					}
					total.Add(size)
					time.Sleep(pause)
				}
			})
		}
		readers.Wait()
		if n := total.Load(); n < 95_000 || n > 105_000 {
			t.Errorf("%d bytes passed in 100 s", n)
		}
	})
}

func TestBusySmallReadersStarveNoLargerOne(t *testing.T) {
	const bytesPerSecond, duration = 1 << 20, 2 * time.Minute
	for _, sizes := range [][]int64{{15_000}, {15_000, 500_000}, {15_000, 100_000, 500_000}} {
		bubble.Test(t, func(t *testing.T) {
			l, _ := limiter(ofUser("app", bytesPerSecond))
			var total atomic.Int64
			var readers sync.WaitGroup
			end := time.Now().Add(duration)
			for _, size := range sizes {
				readers.Go(func() {
					for time.Now().Before(end) {
						ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
						waited, err := read(ctx, l, "app", size)
						cancel()
						if err != nil || waited > 3*time.Second {
							t.Errorf("of %v, a read of %d bytes waited %v: %v", sizes, size, waited, err)
							return
						}
						total.Add(size)
					}
				})
			}
			readers.Wait()
			if share := float64(total.Load()) / (bytesPerSecond * duration.Seconds()); share < 0.9 || share > 1.05 {
				t.Errorf("reads of %v got %.2f of the rate", sizes, share)
			}
		})
	}
}
