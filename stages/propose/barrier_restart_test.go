package propose

import (
	"testing"
	"time"
)

// After a restart with the clock set back, a late response to the previous process can carry a higher round number.
func TestBarrierIgnoresRoundsItNeverRequested(t *testing.T) {
	b := barrier{timeout: time.Second, standing: leading, published: 10}
	for _, number := range []uint64{100, 200} {
		b.join(1, newDone)
		b.ask(1, func() uint64 { return number })
	}
	for _, number := range []uint64{99, 150, 99999} {
		if done := b.confirm(number, 5, 2, nil); len(done) > 0 {
			t.Errorf("a response for round %d released %d rounds", number, len(done))
		}
	}
	if done := b.confirm(200, 10, 2, nil); len(done) != 2 {
		t.Errorf("the response for round 200 released %d rounds, want 2", len(done))
	}
}
