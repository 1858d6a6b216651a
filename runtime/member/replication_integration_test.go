//go:build integration || long

package member_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sluice/stages/propose"
	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

// A stalled disk with 20,000 proposals: what is appended stays bounded, time goes on, reads are answered;
// when the disk comes back, whoever still waits is served.
func TestStalledDiskIsBounded(t *testing.T) {
	for _, capacity := range []int{1, 1000} {
		t.Run(fmt.Sprint(capacity), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				var stalled atomic.Bool
				release := make(chan struct{})
				pause := func(what string) {
					if what == "disk" && stalled.Load() {
						<-release
					}
				}
				const limit = 1 << 20
				p := startReplication(t, capacity, pause, func(c *propose.Config) { c.UncommittedBytes = limit })
				if err := p.propose.Barrier(t.Context(), nil); err != nil {
					t.Fatal(err)
				}
				stalled.Store(true)
				var answered, late atomic.Int32
				var clients sync.WaitGroup
				for range 20_000 {
					clients.Go(func() {
						r := &wire.Request{Put: &wire.PutRequest{Key: []byte("k"), Value: make([]byte, 1000)}}
						switch _, err := p.propose.Propose(t.Context(), r, propose.Client); err {
						case nil:
							answered.Add(1)
						case propose.ErrTimeout:
							late.Add(1)
						default:
							t.Error(err)
						}
					})
				}
				for range 10 {
					wait.Advance(300 * time.Millisecond)
					if err := p.propose.Barrier(t.Context(), nil); err != nil {
						t.Errorf("a read during the stall: %v", err)
					}
					if age := p.raft.TickAge(); age > 100*time.Millisecond || !p.raft.Fresh() {
						t.Errorf("the last tick is %v old", age)
					}
				}
				// The intake may hold 8 MiB more at the large size; a batch is at most 1 MiB.
				if peak := p.peak.Load(); peak < limit || peak > 10*limit {
					t.Errorf("%d bytes appended at the limit of %d", peak, limit)
				}
				if st := p.raft.Standing(); !st.Leading {
					t.Errorf("leadership lost: %+v", st)
				}
				wait.Advance(2 * time.Second)
				stalled.Store(false)
				close(release)
				clients.Wait()
				if answered.Load() != 20_000 {
					t.Errorf("%d answered, %d late", answered.Load(), late.Load())
				}
				p.stop()
			})
		})
	}
}
