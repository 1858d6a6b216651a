package loop

import (
	"context"
	"sync"
	"sync/atomic"
)

// Parallel calls do for 0 to n-1 from several goroutines, until the first error.
func Parallel(ctx context.Context, workers, n int, do func(context.Context, int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next atomic.Int64
	var wg sync.WaitGroup
	for range workers {
		wg.Go(func() {
			for i := int(next.Add(1)) - 1; i < n && ctx.Err() == nil; i = int(next.Add(1)) - 1 {
				if err := do(ctx, i); err != nil {
					cancel(err)
				}
			}
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}

// Scatter returns the i-th of the numbers 0 to n-1 in a fixed order that looks random. n must be below 2^31.
func Scatter(i, n int) int {
	const prime = 2654435761
	return int(int64(i%n) * prime % int64(n))
}
