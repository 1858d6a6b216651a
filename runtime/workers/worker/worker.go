// Package worker holds what a member's background workers have in common: their environment and the ways they wait.
package worker

import (
	"context"
	"time"

	"go.uber.org/zap"

	"sluice/internal/condition"
	"sluice/internal/pacer"
	"sluice/internal/periodic"
	"sluice/mailbox"
)

// Env describes the member that a worker belongs to.
type Env struct {
	ID       uint64 // member ID
	Log      *zap.Logger
	Stopping <-chan struct{} // closed when the member begins to stop

	Conditions *condition.Set // takes what an operator must hear about; nil discards
	Pacer      *pacer.Pacer   // of background I/O; nil for full speed

	Heartbeat      time.Duration
	Election       time.Duration // election timeout
	RequestTimeout time.Duration
}

// Await waits for a value from ch. It returns ctx.Err() if ctx ends first. If the member begins to stop first, it
// returns mailbox.ErrClosed, which the supervisor treats as an orderly exit.
func Await[T any](ctx context.Context, env Env, ch <-chan T) error {
	select {
	case <-env.Stopping: // takes precedence: ch is always ready if the work takes longer than its interval
		return mailbox.ErrClosed
	default:
	}
	select {
	case <-ch:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-env.Stopping:
		return mailbox.ErrClosed
	}
}

// UntilStop returns a context that also ends when the member begins to stop. An orderly stop does not cancel a
// worker's own context, so work that can take long uses this one.
func UntilStop(ctx context.Context, env Env) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		select {
		case <-env.Stopping:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// Each calls fn for every value from ch, until fn or Await returns an error.
func Each[T any](ctx context.Context, env Env, ch <-chan T, fn func(context.Context) error) error {
	for {
		if err := Await(ctx, env, ch); err != nil {
			return err
		}
		if err := fn(ctx); err != nil {
			return err
		}
	}
}

// Every calls fn once per interval, until fn or Await returns an error.
func Every(ctx context.Context, env Env, interval time.Duration, fn func(context.Context) error) error {
	ticker := periodic.NewTicker(interval)
	defer ticker.Stop()
	return Each(ctx, env, ticker.C, fn)
}

// Sleep waits for d. It returns the errors of Await.
func Sleep(ctx context.Context, env Env, d time.Duration) error {
	return Await(ctx, env, time.After(d))
}

// Signal wakes one worker. Notifications that arrive while one is pending are merged.
type Signal chan struct{}

// NewSignal returns a Signal with no notification pending.
func NewSignal() Signal { return make(Signal, 1) }

// Notify wakes the worker. It never blocks.
func (s Signal) Notify() {
	select {
	case s <- struct{}{}:
	default:
	}
}
