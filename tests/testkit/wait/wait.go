// Package wait is how tests wait. It imports only the standard library, so any test can use it.
//
// There is one limit, and only a hang reaches it. A test that needs a bound on time asserts it in virtual time.
package wait

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// Limit is how long a test waits for something that must happen.
const Limit = 2 * time.Minute

// The pause between attempts doubles, so that a quick outcome is seen at once and a slow one costs little CPU time.
const pauseMin, pauseMax = time.Millisecond, 50 * time.Millisecond

// Context returns a context that ends after Limit, or with the test.
func Context(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), Limit)
	t.Cleanup(cancel)
	return ctx
}

// Until repeats attempt until it succeeds. After Limit, it ends the test with the last error. It also works in a
// cleanup function.
func Until(t testing.TB, attempt func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), Limit)
	defer cancel()
	for pause := pauseMin; ; pause = min(2*pause, pauseMax) {
		err := attempt(ctx)
		if err == nil {
			return
		}
		select {
		case <-ctx.Done():
			t.Fatalf("after %v: %v", Limit, err)
		case <-time.After(pause):
		}
	}
}

// For is Until for a condition. what describes it in the failure's message.
func For(t testing.TB, what string, holds func() bool) {
	t.Helper()
	Until(t, func(context.Context) error {
		if !holds() {
			return errors.New("still waiting for " + what)
		}
		return nil
	})
}

// Advance lets d pass in a bubble, and then lets the goroutines that woke at the same instant finish their work.
// Only the test's own goroutine may call it.
func Advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}
