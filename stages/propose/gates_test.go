package propose

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

// proposeFromClients starts n requests, each from a client of its own, and waits until all are blocked.
func proposeFromClients(ctx context.Context, s *Stage, n int, outcome func(error)) *sync.WaitGroup {
	var callers sync.WaitGroup
	for i := range n {
		callers.Go(func() {
			r := put("k", "v")
			r.From = fmt.Sprint("client", i)
			_, err := s.Propose(ctx, r, Client)
			outcome(err)
		})
	}
	synctest.Wait()
	return &callers
}

func TestWaitsAreChargedToTheGateThatHoldsThem(t *testing.T) {
	for gate, c := range map[string]struct {
		shut func(*Stage)
		held int
	}{
		"no-leader":              {func(*Stage) {}, 10},
		"raft-uncommitted-bytes": {func(s *Stage) { s.Standing(leading); s.Backlog(1 << 40) }, 10},
		"flight-bytes": {func(s *Stage) {
			limits := *s.Limits()
			limits.FlightBytes = 1
			s.SetLimits(limits)
			s.Standing(leading)
		}, 9},
	} {
		bubble.Test(t, func(t *testing.T) {
			// With so small a lane, some requests wait in it and some in front of it.
			s, stop := start(t, &fakeRaft{}, func(c *Config) { c.ClientMessages = 1 })
			defer stop()
			c.shut(s)
			ctx, cancel := context.WithCancel(t.Context())
			callers := proposeFromClients(ctx, s, 10, func(error) {})
			wait.Advance(time.Second)
			for name, meter := range s.Gates() {
				want := time.Duration(0)
				if name == gate {
					want = time.Duration(c.held) * time.Second
				}
				if got := meter.Stats().Wait; got != want {
					t.Errorf("held by %s: the wait at %s is %v, want %v", gate, name, got, want)
				}
			}
			cancel()
			callers.Wait()
		})
	}
}

func TestRequestThatWaitsForRoomIsNotRejected(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := &fakeRaft{}
		s, stop := start(t, f, func(c *Config) { c.ClientMessages = 1 })
		defer stop()
		f.onBatch = complete(s)
		callers := proposeFromClients(t.Context(), s, 10, func(err error) {
			if err != nil {
				t.Error(err)
			}
		})
		s.Standing(leading)
		callers.Wait()
		if lane := s.lanes[Client].Stats(); lane.Rejected != 0 || lane.Waited != 9 {
			t.Errorf("%d rejected and %d blocked sends, want 0 and 9", lane.Rejected, lane.Waited)
		}
	})
}
