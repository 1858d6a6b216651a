package propose

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"

	"sluice/tests/testkit/bubble"
)

// sendWrites starts n writes of 1000 bytes, each from its own client. The result cancels them.
func sendWrites(t *testing.T, s *Stage, lane Lane, n int) (cancel func()) {
	return sendWritesFrom(t, s, lane, n, n)
}

// sendWritesFrom is sendWrites with the writes spread over a number of clients.
func sendWritesFrom(t *testing.T, s *Stage, lane Lane, n, clients int) (cancel func()) {
	ctx, stop := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	for i := range n {
		r := put("k", string(make([]byte, 1000)))
		r.From = fmt.Sprint("client", i%clients)
		callers.Go(func() { _, _ = s.Propose(ctx, r, lane) })
		synctest.Wait()
	}
	return func() { stop(); callers.Wait() }
}

func TestWritesWaitInFrontOfAFullLane(t *testing.T) {
	for name, c := range map[string]struct {
		lane    Lane
		roomFor func(*Config) // three writes
	}{
		"client count": {Client, func(c *Config) { c.ClientMessages = 3 }},
		"client bytes": {Client, func(c *Config) { c.ClientBytesMax = 3900 }},
		"system count": {System, func(c *Config) { c.SystemMessages = 3 }},
		"system bytes": {System, func(c *Config) { c.SystemBytesMax = 3900 }},
	} {
		for writes, waiting := range map[int]uint64{3: 0, 5: 2} {
			bubble.Test(t, func(t *testing.T) {
				f := &fakeRaft{}
				s, stop := start(t, f, c.roomFor)
				defer stop()
				defer sendWrites(t, s, c.lane, writes)()
				if st := s.lanes[c.lane].Stats(); st.Depth != 3 || st.Waited != waiting {
					t.Errorf("%s: of %d writes, %d are queued and %d wait", name, writes, st.Depth, st.Waited)
				}
				s.Standing(leading)
				synctest.Wait()
				if f.count() != writes {
					t.Errorf("%s: %d of %d writes were proposed", name, f.count(), writes)
				}
			})
		}
	}
}

func TestWritesWaitAtTheInFlightLimit(t *testing.T) {
	for writes, want := range map[int]int{2: 2, 3: 3, 10: 3} {
		bubble.Test(t, func(t *testing.T) {
			f := &fakeRaft{}
			s, stop := start(t, f, nil)
			defer stop()
			limits := *s.Limits()
			limits.FlightBytes = 3900
			s.SetLimits(limits)
			s.Standing(leading)
			defer sendWrites(t, s, Client, writes)()
			if f.count() != want {
				t.Errorf("%d of %d writes are in flight, want %d", f.count(), writes, want)
			}
		})
	}
}

// No backlog is reported, as on a follower whose forwarded proposals have not come back yet.
func TestSingleClientWaitsAtTheUncommittedLimit(t *testing.T) {
	for writes, want := range map[int]int{4: 4, 5: 5, 10: 5} {
		bubble.Test(t, func(t *testing.T) {
			f := &fakeRaft{}
			s, stop := start(t, f, nil)
			defer stop()
			limits := *s.Limits()
			limits.FlightBytes, limits.UncommittedBytes = 1, 5500
			s.SetLimits(limits)
			s.Standing(leading)
			defer sendWritesFrom(t, s, Client, writes, 1)()
			if f.count() != want {
				t.Errorf("%d of %d writes are in flight, want %d", f.count(), writes, want)
			}
		})
	}
}

func TestWriteTimesOutAfterSevenSeconds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s, stop := start(t, &fakeRaft{}, nil)
		defer stop()
		s.Standing(leading)
		result := make(chan error, 1)
		go func() {
			_, err := s.Propose(t.Context(), put("k", "v"), Client)
			result <- err
		}()
		ticks(s, 69)
		if len(result) > 0 {
			t.Fatalf("before the timeout: %v", <-result)
		}
		ticks(s, 2)
		if len(result) == 0 || !errors.Is(<-result, ErrTimeout) {
			t.Error("no timeout after 7.1 s")
		}
	})
}
