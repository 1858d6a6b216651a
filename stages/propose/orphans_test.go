package propose

import (
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/tests/testkit/bubble"
)

// A request that was forwarded to a leader which is now disconnected fails with an unknown outcome, soon after the next
// leader's first entry is applied. A request that was given to the next leader keeps waiting.
func TestOrphansAreFailedSoon(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := &fakeRaft{}
		s, stop := start(t, f, func(c *Config) { c.Links = fakeLinks(false) })
		s.Standing(Standing{Leader: 2, Term: 5, CommittedTerm: 5})
		synctest.Wait()
		lost, kept := make(chan error, 1), make(chan error, 1)
		began := time.Now()
		go func() { _, err := s.Propose(t.Context(), put("lost", ""), Client); lost <- err }()
		synctest.Wait()
		s.Standing(Standing{Term: 5, CommittedTerm: 5})
		synctest.Wait()
		f.commit.Store(10)
		s.Standing(Standing{Leader: 3, Term: 6, CommittedTerm: 6})
		synctest.Wait()
		go func() { _, err := s.Propose(t.Context(), put("kept", ""), Client); kept <- err }()
		ticks := time.NewTicker(100 * time.Millisecond)
		defer ticks.Stop()
		for n := 0; len(lost) == 0; n++ {
			<-ticks.C
			s.Tick()
			synctest.Wait()
			if n == 20 {
				f.applied_.Store(10)
			}
			if n <= 20 && len(lost) > 0 {
				t.Fatal("failed before the first entry of the term was applied")
			}
		}
		if err := <-lost; err != ErrTimeoutLeaderFail {
			t.Errorf("got %v", err)
		}
		if d := time.Since(began); d > 3*time.Second {
			t.Errorf("failed after %v", d)
		}
		if len(kept) > 0 {
			t.Errorf("the request to the next leader: %v", <-kept)
		}
		stop()
		<-kept
	})
}

// A request that a follower has forwarded and whose entry came to it within a snapshot is failed as one of unknown outcome
// soon after that is installed; later ones wait on.
func TestCoveredAreFailedSoon(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := &fakeRaft{}
		s, stop := start(t, f, nil)
		s.Standing(Standing{Leader: 2, Term: 5, CommittedTerm: 5})
		synctest.Wait()
		covered, later := make(chan error, 1), make(chan error, 1)
		go func() { _, err := s.Propose(t.Context(), put("covered", ""), Client); covered <- err }()
		ticks := time.NewTicker(100 * time.Millisecond)
		defer ticks.Stop()
		tick := func(n int) {
			for range n {
				<-ticks.C
				s.Tick()
				synctest.Wait()
			}
		}
		tick(30)
		f.commit.Store(20)
		f.installs.Store(1)
		tick(15)
		if len(covered) > 0 {
			t.Fatalf("before what was committed is applied: %v", <-covered)
		}
		f.applied_.Store(20)
		go func() { _, err := s.Propose(t.Context(), put("later", ""), Client); later <- err }()
		tick(12)
		if len(covered) == 0 {
			t.Fatal("still waits")
		}
		if err := <-covered; err != ErrTimeout {
			t.Errorf("got %v", err)
		}
		tick(15)
		if len(later) > 0 {
			t.Errorf("the request after the snapshot: %v", <-later)
		}
		stop()
		<-later
	})
}

// A request of a leader is handed over as that leader only, and not at all once it leads no more.
func TestSubmitAsKeepsItsTerm(t *testing.T) {
	limits := &Limits{UncommittedBytes: 1 << 20, BatchCount: batchCountMax, BatchBytes: batchBytesMax}
	c := core{limits: limits, standing: Standing{Leader: 1, Leading: true, Term: 4, CommittedTerm: 4}}
	none := func(request) bool { return true }
	entry := &raftpb.Entry{Data: []byte("x")}
	c.add(System, []request{
		{id: 1, entry: entry}, {id: 2, entry: entry, term: 4}, {id: 3, entry: entry, term: 3}, {id: 4, entry: entry},
	}, 1)
	for _, want := range []struct {
		n    int
		term uint64
	}{{1, 0}, {1, 4}, {1, 0}, {0, 0}} {
		entries, _, term := c.next(System, none)
		if len(entries) != want.n || term != want.term {
			t.Errorf("%d entries as of term %d, want %d of %d", len(entries), term, want.n, want.term)
		}
	}
}
