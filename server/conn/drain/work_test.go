package drain

import (
	"context"
	"testing"
	"time"

	"sluice/tests/testkit/bubble"
)

// returns reports whether wait returns before its context ends.
func returns(t *testing.T, wait func(context.Context)) bool {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	wait(ctx)
	return ctx.Err() == nil
}

func TestHandlerDelaysTheStopOnlyWhileItDoesNotPause(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for _, c := range []struct{ pause, resume bool }{{false, false}, {true, false}, {true, true}} {
			var w Work
			ctx, end := w.Handle(t.Context())
			if c.pause {
				resume := Pause(ctx)
				if c.resume {
					resume()
				}
			}
			want := c.pause && !c.resume
			if returns(t, w.WaitSteps) != want {
				t.Errorf("%+v: WaitSteps returns: %t, want %t", c, !want, want)
			}
			time.AfterFunc(time.Second, end)
			start := time.Now()
			if !returns(t, w.WaitHandlers) || time.Since(start) < time.Second {
				t.Errorf("%+v: WaitHandlers took %v, want it to return with the handler", c, time.Since(start))
			}
		}
	})
}

func TestLaterStepsDoNotProlongTheWait(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var w Work
		first := w.Begin()
		time.AfterFunc(time.Second, func() {
			w.Begin()
			first.End()
		})
		if !returns(t, w.WaitSteps) {
			t.Error("WaitSteps waits for a step that began after it")
		}
	})
}

func TestStepOutlastsAnInterruptedWaitButNotItsLimit(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var w Work
		defer w.BeginFor(150 * time.Second)()
		if first, second := returns(t, w.WaitSteps), returns(t, w.WaitSteps); first || second {
			t.Errorf("within the limit, the first wait returned: %t, and the second: %t", first, second)
		}
		if !returns(t, w.WaitSteps) {
			t.Error("the step outlasts its limit")
		}
	})
}
