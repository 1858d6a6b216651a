package clientconn

import (
	"testing"
	"time"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

func TestTransitFollowsRecentOutput(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := Conn{Accepted: time.Now()}
		for _, step := range []struct {
			writes, bytes int64
			want          time.Duration
		}{{1, 125_000, time.Second}, {1000, 250, 2 * time.Second}, {1, 1 << 30, transitMax}} {
			wait.Advance(time.Hour)
			for range step.writes {
				c.CountWritten(step.bytes)
			}
			wait.Advance(step.want - time.Millisecond)
			before := c.InTransit()
			wait.Advance(time.Millisecond)
			if !before || c.InTransit() {
				t.Errorf("%+v: in transit just before: %t, and then: %t", step, before, c.InTransit())
			}
		}
	})
}
