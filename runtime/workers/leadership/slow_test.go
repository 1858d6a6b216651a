package leadership

import (
	"testing"
	"time"

	"sluice/runtime/workers/worker"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

func TestMissingStatusIsAHintOnlyAfterAPollCouldHaveEnded(t *testing.T) {
	l := &leader{table: newTable(t, 3, 0)}
	bubble.Test(t, func(t *testing.T) {
		l.began = time.Now()
		c := New(worker.Env{ID: 1, Election: time.Second}, Config{Raft: l, Network: l, Board: l})
		if hint := c.awaitHint(t.Context()); hint != 0 {
			t.Errorf("peers that have just connected give a hint of %v", hint)
		}
		wait.Advance(3 * time.Second)
		if hint := c.awaitHint(t.Context()); hint != time.Second {
			t.Errorf("peers that respond to no poll give a hint of %v", hint)
		}
	})
}
