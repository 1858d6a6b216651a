package propose

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
	"sluice/tracing"
)

const ms = int64(time.Millisecond)

// A trip tells when its request waited for a leader, when it was taken with how many others, when its batch left and
// when its result came, and of which entry it is.
func TestTripOfAProposal(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := &fakeRaft{}
		s, stop := start(t, f, nil)
		f.onBatch = func(entries []*raftpb.Entry) {
			time.Sleep(30 * time.Millisecond) // replicate has no room
			for i, e := range entries {
				s.Complete([]wire.Result{{ID: entryID(e), Term: 2, Index: uint64(40 + i)}})
			}
		}
		wait.Advance(time.Millisecond)
		trips := make([]tracing.Trip, 3)
		var waiting sync.WaitGroup
		for i := range trips {
			waiting.Go(func() {
				r := put("k", "v")
				r.Trip = &trips[i]
				if _, err := s.Propose(t.Context(), r, Client); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		wait.Advance(100 * time.Millisecond) // no leader is known: they wait in the mailbox
		s.Standing(leading)
		waiting.Wait()
		for i, got := range trips {
			want := tracing.Trip{
				Queued: ms + 1, Taken: 101*ms + 1, Handed: 101*ms + 1, Done: 131*ms + 1, Depth: 3,
				Term: 2, Index: uint64(40 + i),
			}
			if got != want {
				t.Errorf("trip %d\n got %+v\nwant %+v", i, got, want)
			}
		}
		stop()
	})
}

// What is known of a request that has no result is told too: how far it came.
func TestTripOfAnUnknownOutcome(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := &fakeRaft{}
		s, stop := start(t, f, nil)
		propose := func() (trip tracing.Trip, err error) {
			r := put("k", "v")
			r.Trip = &trip
			_, err = s.Propose(t.Context(), r, Client)
			return trip, err
		}
		ended := make(chan tracing.Trip, 1)
		begin := func(want error) {
			go func() {
				trip, err := propose()
				if !errors.Is(err, want) {
					t.Errorf("ended with %v, want %v", err, want)
				}
				ended <- trip
			}()
			synctest.Wait()
		}
		begin(ErrTooManyRequests) // handed, then given back
		f.onBatch = func(entries []*raftpb.Entry) {
			time.Sleep(time.Millisecond)
			s.Refuse(entries, Overloaded)
		}
		s.Standing(leading)
		if got, want := <-ended, (tracing.Trip{Queued: 1, Taken: 1, Handed: 1, Done: ms + 1, Depth: 1}); got != want {
			t.Errorf("refused\n got %+v\nwant %+v", got, want)
		}
		f.onBatch = nil
		s.Standing(Standing{})
		synctest.Wait()
		begin(ErrStopped) // still in the mailbox when the member stops
		stop()
		if got, want := <-ended, (tracing.Trip{Queued: ms + 1, Done: ms + 1}); got != want {
			t.Errorf("stopped\n got %+v\nwant %+v", got, want)
		}
	})
}

// A read's trip tells when it joined its round, when raft was asked and answered, and how long and how far the view
// was behind.
func TestTripOfARead(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := &fakeRaft{}
		s, stop := start(t, f, nil)
		s.Published(90)
		var trip tracing.Trip
		read := make(chan error, 1)
		go func() { read <- s.Barrier(t.Context(), &trip) }()
		wait.Advance(10 * time.Millisecond) // nobody to ask
		s.Standing(leading)
		wait.Advance(20 * time.Millisecond)
		round := f.rounds[0]
		s.ReadIndexed(round, 100)
		wait.Advance(30 * time.Millisecond)
		s.Published(100)
		if err := <-read; err != nil {
			t.Fatal(err)
		}
		want := tracing.Trip{
			Joined: 1, Asked: 10*ms + 1, Confirmed: 30*ms + 1, Published: 60*ms + 1, Round: round, ReadIndex: 100, Gap: 10,
		}
		if trip != want {
			t.Errorf("\n got %+v\nwant %+v", trip, want)
		}

		// The view is there already; and a read that loses its leader.
		trip = tracing.Trip{}
		go func() { read <- s.Barrier(t.Context(), &trip) }()
		synctest.Wait()
		s.ReadIndexed(f.rounds[1], 99)
		if err := <-read; err != nil || trip.Gap != 0 || trip.Published != trip.Confirmed || trip.Published != 60*ms+1 {
			t.Errorf("ended with %v, trip %+v", err, trip)
		}
		trip = tracing.Trip{}
		go func() { read <- s.Barrier(t.Context(), &trip) }()
		synctest.Wait()
		s.Standing(Standing{Leader: 8, Term: 3, CommittedTerm: 3})
		want = tracing.Trip{Joined: 60*ms + 1, Asked: 60*ms + 1, Round: f.rounds[2]}
		if err := <-read; err != ErrLeaderChanged || trip != want {
			t.Errorf("ended with %v\n got %+v\nwant %+v", err, trip, want)
		}
		stop()
	})
}
