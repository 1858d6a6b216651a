package propose

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

// switchedLinks are connected until down is set.
type switchedLinks struct{ down atomic.Bool }

func (l *switchedLinks) ConnectedFor(uint64, time.Duration) bool { return !l.down.Load() }
func (l *switchedLinks) QuorumFor(time.Duration) bool            { return true }

type countedAdds struct{ atomic.Int64 }

func (c *countedAdds) Add(n float64) { c.Int64.Add(int64(n)) }

// acrossElection proposes r under one leader, and then lets another one commit. It returns the outcome.
func acrossElection(ctx context.Context, s *Stage, r *wire.Request) chan error {
	s.Standing(Standing{Leader: 2, Term: 5, CommittedTerm: 5})
	outcome := make(chan error, 1)
	go func() {
		_, err := s.Propose(ctx, r, Client)
		outcome <- err
	}()
	synctest.Wait()
	s.Standing(Standing{Leader: 3, Term: 6, CommittedTerm: 6})
	synctest.Wait()
	return outcome
}

func tickFor(s *Stage, d time.Duration) {
	for range d / (100 * time.Millisecond) {
		wait.Advance(100 * time.Millisecond)
		s.Tick()
		synctest.Wait()
	}
}

func TestWriteWaitsForAPausedLeaderUntilItDisconnects(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		links := &switchedLinks{}
		s, stop := start(t, &fakeRaft{}, func(c *Config) { c.Links = links })
		defer stop()
		outcome := acrossElection(t.Context(), s, put("k", "v"))
		tickFor(s, 4*time.Second)
		if len(outcome) > 0 {
			t.Fatalf("the write ended with %v, although its leader may still forward it", <-outcome)
		}
		links.down.Store(true)
		tickFor(s, 100*time.Millisecond)
		if len(outcome) == 0 || !errors.Is(<-outcome, ErrTimeoutLeaderFail) {
			t.Error("the write did not fail with the loss of its leader")
		}
	})
}

func TestLoginDoesNotWaitForAPausedLeader(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s, stop := start(t, &fakeRaft{}, func(c *Config) { c.Links = &switchedLinks{} })
		defer stop()
		login := &wire.Request{Other: &pb.InternalRaftRequest{Authenticate: &pb.InternalAuthenticateRequest{Name: "u"}}}
		outcome := acrossElection(t.Context(), s, login)
		tickFor(s, time.Second)
		if len(outcome) == 0 || !errors.Is(<-outcome, ErrTimeoutLeaderFail) {
			t.Error("the login still waits, so its handler cannot repeat it")
		}
	})
}

func TestLostWriteIsRepeatedAtOnceUnlessItsCallerHasLeft(t *testing.T) {
	for _, leaves := range []bool{false, true} {
		bubble.Test(t, func(t *testing.T) {
			f, repeated := &fakeRaft{}, &countedAdds{}
			s, stop := start(t, f, func(c *Config) { c.Metrics.Repeated = repeated })
			defer stop()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			r := put("k", "v")
			outcome := acrossElection(ctx, s, r)
			repeats, want := 1, error(nil)
			if leaves {
				cancel()
				synctest.Wait()
				repeats, want = 0, ErrCanceled
			}
			s.Refuse(f.entries[:1], Lost)
			synctest.Wait()
			if f.count() != 1+repeats || repeated.Load() != int64(repeats) {
				t.Errorf("caller leaves %t: %d proposals, %d counted as repeated", leaves, f.count(), repeated.Load())
			}
			s.Complete([]wire.Result{{ID: r.ID, Index: 9}})
			if err := <-outcome; !errors.Is(err, want) {
				t.Errorf("caller leaves %t: got %v, want %v", leaves, err, want)
			}
		})
	}
}
