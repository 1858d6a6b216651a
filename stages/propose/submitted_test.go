package propose

import (
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
	"sluice/tracing"
)

// finished keeps the trips that it is given.
type finished []tracing.Trip

func (f *finished) Finish(trip *tracing.Trip) { *f = append(*f, *trip) }

// A request that nobody waits for has its trip finished when its result comes; one that the mailbox does not take, or
// that never comes back, has none.
func TestTripsOfSubmittedRequests(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f, done := &fakeRaft{}, finished{}
		s, stop := start(t, f, func(c *Config) { c.Finisher = &done })
		submit := func(lease int64) uint64 {
			r := put("k", "v")
			r.Trip = &tracing.Trip{Lease: lease, Arrived: s.cfg.Clock()}
			if err := s.SubmitAs(t.Context(), 2, r); err != nil {
				t.Fatal(err)
			}
			return r.ID
		}
		lost, kept := submit(1), submit(2)
		wait.Advance(10 * time.Millisecond)
		s.Standing(leading)
		synctest.Wait()
		wait.Advance(5 * time.Millisecond)
		s.Complete([]wire.Result{{ID: kept, Term: 2, Index: 7, Revision: 3}, {ID: kept, Index: 8}, {ID: 99}})
		synctest.Wait()
		want := tracing.Trip{
			Lease: 2, Arrived: 1, Queued: 1, Taken: 10*ms + 1, Handed: 10*ms + 1, Depth: 2, Done: 15*ms + 1, Ended: 15*ms + 1,
			Term: 2, Index: 7, Revision: 3,
		}
		if len(done) != 1 || done[0] != want {
			t.Errorf("finished %+v\nwant %+v", done, want)
		}
		// The one without a result is forgotten when there are too many.
		f.onBatch = func([]*raftpb.Entry) {}
		for range submittedMax {
			submit(3)
			synctest.Wait()
		}
		s.Complete([]wire.Result{{ID: lost, Index: 9}})
		synctest.Wait()
		if n := len(s.submitted.trips); len(done) != 1 || n != submittedMax || len(s.submitted.order) != submittedMax {
			t.Errorf("%d finished, %d kept", len(done), n)
		}
		stop()
		synctest.Wait()
		r := put("k", "v")
		r.Trip = new(tracing.Trip)
		if err := s.SubmitAs(t.Context(), 2, r); err != ErrStopped {
			t.Errorf("after the end: %v", err)
		}
		if n := len(s.submitted.trips); n != submittedMax { // a rejected request evicts no trip
			t.Errorf("%d kept", n)
		}
		if s.submitted.take(r.ID) != nil {
			t.Error("what was not taken is kept")
		}
	})
}
