package member

import (
	"testing"
	"time"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

func TestABriefReaderOfAnIdleMemberHoldsNoView(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var age time.Duration
		probe := heldView(func() time.Duration { return age })
		for i, step := range []struct {
			age  time.Duration
			want int
		}{{time.Hour, 0}, {0, 0}, {time.Hour, 0}, {time.Hour, 1}, {viewAgeMax, 0}} {
			wait.Advance(30 * time.Second)
			age = step.age
			if len(probe()) != step.want {
				t.Errorf("step %d: got %+v", i, probe())
			}
		}
	})
}
