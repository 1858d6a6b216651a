// Package sleep has a time.Sleep that a context can interrupt.
package sleep

import (
	"context"
	"time"
)

// For waits for d. It returns false if ctx ends first.
func For(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// OrError is like For, but returns the cause if ctx ends first.
func OrError(ctx context.Context, d time.Duration) error {
	if For(ctx, d) {
		return nil
	}
	return context.Cause(ctx)
}
