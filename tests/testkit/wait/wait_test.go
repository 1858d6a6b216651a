package wait_test

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

// recorder passes on the message with which a test would have ended.
type recorder struct {
	testing.TB
	failure chan string
}

func (r recorder) Fatalf(format string, args ...any) {
	r.failure <- fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestOutcomeJustBeforeTheLimitPasses(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		due := time.Now().Add(wait.Limit - time.Second)
		wait.For(t, "the outcome", func() bool { return time.Now().After(due) })
		if late := time.Since(due); late < 0 || late > 100*time.Millisecond {
			t.Errorf("returned %v after the outcome", late)
		}
	})
}

func TestHangFailsAtTheLimitWithTheLastError(t *testing.T) {
	for _, blocks := range []bool{false, true} {
		bubble.Test(t, func(t *testing.T) {
			r, began := recorder{t, make(chan string)}, time.Now()
			go wait.Until(r, func(ctx context.Context) error {
				if blocks {
					<-ctx.Done()
				}
				return fmt.Errorf("no leader after %.0f s", time.Since(began).Seconds())
			})
			if got, want := <-r.failure, fmt.Sprintf("no leader after %.0f s", wait.Limit.Seconds()); !strings.Contains(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

func TestAdvanceReturnsAfterTheWorkOfTheSameInstant(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for range 100 {
			done := false
			time.AfterFunc(time.Second, func() { done = true })
			wait.Advance(time.Second)
			if !done {
				t.Fatal("the timer's function has not run")
			}
		}
	})
}
