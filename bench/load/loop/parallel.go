package loop

import (
	"context"
)

// Parallel calls do for 0 to n-1 in a closed loop of several workers, until the first error.
func Parallel(ctx context.Context, workers, n int, do func(context.Context, int) error) error {
	if workers == 0 || n == 0 { // in a Plan, 0 means no limit
		return context.Cause(ctx)
	}
	return Plan{InFlight: workers, Calls: n}.Run(ctx, func(ctx context.Context, c Call) error { return do(ctx, c.N) }, nil)
}

// Scatter returns the i-th of the numbers 0 to n-1 in a fixed order that looks random. n must be below 2^31.
func Scatter(i, n int) int {
	const prime = 2654435761
	return int(int64(i%n) * prime % int64(n))
}
