package propose

import (
	"testing"
)

// A read that joins a round allocates nothing; a round is a struct, its channel and its place in the lists.
func TestBarrierAllocations(t *testing.T) {
	f := &fakeRaft{}
	s, stop := start(t, f, nil)
	f.onRound = func(round uint64) {
		f.rounds = f.rounds[:0]
		s.ReadIndexed(round, 1)
	}
	s.Published(1)
	s.Standing(leading)
	ctx := t.Context()
	got := testing.AllocsPerRun(1000, func() {
		if err := s.Barrier(ctx, nil); err != nil {
			t.Fatal(err)
		}
	})
	if got > 4 {
		t.Errorf("%.1f allocations for a round of one read", got)
	}
	stop()
}
