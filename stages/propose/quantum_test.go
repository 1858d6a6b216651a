package propose

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
)

func TestSmallFlightLimitStarvesNoClient(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const (
			connections, callers, each = 8, 8, 40
			roundTrip                  = 10 * time.Millisecond
			inOrder                    = connections * callers / 2 * roundTrip // at least two requests per round trip
		)
		f := &fakeRaft{}
		s, stop := start(t, f, func(c *Config) { c.ClientMessages = connections * callers })
		defer stop()
		limits := *s.Limits()
		limits.FlightBytes = 1 << 10
		s.SetLimits(limits)
		f.onBatch = func(entries []*raftpb.Entry) {
			var results []wire.Result
			for _, e := range entries {
				results = append(results, wire.Result{ID: entryID(e)})
			}
			time.AfterFunc(roundTrip, func() { s.Complete(results) })
		}
		s.Standing(leading)
		var running sync.WaitGroup
		for n := range connections * callers {
			running.Go(func() {
				for range each {
					r, began := put("k", string(make([]byte, 300))), time.Now()
					r.From = fmt.Sprint("connection ", n%connections)
					if _, err := s.Propose(t.Context(), r, Client); err != nil || time.Since(began) > 3*inOrder {
						t.Errorf("a request took %v, %v; in order of arrival it would take %v", time.Since(began), err, inOrder)
						return
					}
				}
			})
		}
		running.Wait()
	})
}
