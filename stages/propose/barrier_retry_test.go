package propose

import (
	"slices"
	"testing"
	"testing/synctest"

	"sluice/tests/testkit/bubble"
)

// Raft 3.6 matches heartbeat responses by the number, so an old response would confirm a repeated one.
func TestRetriedReadsUseNewNumbersAndAcceptAny(t *testing.T) {
	for answered := range 4 {
		bubble.Test(t, func(t *testing.T) {
			f := &fakeRaft{}
			s, stop := start(t, f, nil)
			defer stop()
			s.Standing(Standing{Leader: 7, Term: 2, CommittedTerm: 1, Leading: true})
			read := reader(t, s)
			s.Standing(leading) // the first commit of the term causes a retry
			synctest.Wait()
			ticks(s, 11) // and so does every half second
			if distinct := slices.Compact(slices.Clone(f.rounds)); len(distinct) != 4 || !slices.IsSorted(f.rounds) {
				t.Fatalf("sent %v, want 4 increasing numbers", f.rounds)
			}
			later := reader(t, s)
			s.Published(3)
			s.ReadIndexed(f.rounds[answered], 3)
			ended(t, "the retried read", read, nil)
			pending(t, "a read that began after the retries", later)
		})
	}
}

func TestBarrierForgetsTheNumbersOfEndedRounds(t *testing.T) {
	b, number := barrier{timeout: 4 * roundRetry, standing: leading}, uint64(0)
	for now := int64(0); now < int64(100*roundRetry); now += int64(roundRetry) {
		b.tick(now, nil)
		b.ask(now, func() uint64 { number++; return number })
		b.join(now, newDone)
		if len(b.sent) > 5 {
			t.Fatalf("%d numbers are kept for %d rounds", len(b.sent), len(b.rounds))
		}
	}
}
