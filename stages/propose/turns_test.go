package propose

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
	"sluice/tracing/metrics"
)

// A client that sends little does not wait behind the queue of those who flood: what is handed over and has no result
// yet is bounded, and clients take turns for it. The flood loses nothing by it, and no tick is needed to go on.
func TestClientsTakeTurns(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const (
			floods  = 100
			each    = 4
			bytes   = 100 << 10
			perByte = 10 * time.Nanosecond // of a disk: a request of the flood takes 1 ms
		)
		f := &fakeRaft{}
		s, stop := start(t, f, func(c *Config) { c.ClientMessages = floods * each })
		disk := make(chan []*raftpb.Entry, floods*each)
		f.onBatch = func(entries []*raftpb.Entry) { disk <- entries }
		var largest int
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			for entries := range disk {
				var results []wire.Result
				size := 0
				for _, e := range entries {
					size += len(e.GetData())
					results = append(results, wire.Result{ID: entryID(e)})
				}
				largest = max(largest, size)
				time.Sleep(time.Duration(size) * perByte)
				s.Complete(results)
			}
		}()
		s.Standing(leading)
		began := time.Now()
		var flood sync.WaitGroup
		request := func(from string, size int) error {
			r := put("k", string(make([]byte, size)))
			r.From = from
			_, err := s.Propose(t.Context(), r, Client)
			return err
		}
		for n := range floods {
			for range each {
				flood.Go(func() {
					if err := request(fmt.Sprint("flood ", n), bytes); err != nil {
						t.Error(err)
					}
				})
			}
		}
		synctest.Wait()
		if got := s.Turns(); got.Waiting == 0 || got.Clients == 0 || got.Bytes < got.Waiting*bytes || got.Clients > got.Waiting {
			t.Errorf("in turn: %+v", got)
		}
		if err := request("small", 100); err != nil { // behind all who have just begun, once
			t.Error(err)
		}
		var slowest time.Duration
		for range 20 {
			asked := time.Now()
			if err := request("small", 100); err != nil {
				t.Error(err)
			}
			slowest = max(slowest, time.Since(asked))
		}
		flood.Wait()
		synctest.Wait()
		if got := s.Turns(); got != (metrics.Turns{}) {
			t.Errorf("in turn after the flood: %+v", got)
		}
		took := time.Since(began)
		if limit := time.Duration(flightBytes+10<<10) * perByte; slowest > limit {
			t.Errorf("a small request took %s, what may be on its way takes %s", slowest, limit)
		}
		if due := time.Duration(floods*each*(bytes+100)) * perByte; took > due+due/10 {
			t.Errorf("the flood took %s, the disk %s", took, due)
		}
		if largest < flightBytes/2 {
			t.Errorf("no batch has more than %d bytes", largest)
		}
		stop()
		close(disk)
		<-ended
	})
}

// Requests of which few fit among what may be under way wait for it asleep: a stage that looked again and again would
// never be seen waiting here. A smaller bound than a batch holds within the batch, too.
func TestTurnsOfLargeRequests(t *testing.T) {
	for name, c := range map[string]struct {
		size   int
		flight int64
	}{
		"a third of the bound": {size: 700 << 10, flight: flightBytes}, "above it": {size: 900 << 10, flight: 100 << 10},
		"bound below a batch": {size: 50 << 10, flight: 200 << 10},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := &fakeRaft{}
				s, stop := start(t, f, nil)
				defer stop()
				limits := *s.Limits()
				limits.FlightBytes = c.flight
				s.SetLimits(limits)
				under, largest := make(chan []*raftpb.Entry, 100), 0
				f.onBatch = func(entries []*raftpb.Entry) { under <- entries }
				var all sync.WaitGroup
				const clients, each = 3, 4
				for n := range clients * each {
					all.Go(func() {
						r := put("k", string(make([]byte, c.size)))
						r.From = fmt.Sprint("client ", n%clients)
						if _, err := s.Propose(t.Context(), r, Client); err != nil {
							t.Error(err)
						}
					})
				}
				synctest.Wait() // all are there: none goes because it is the first to come
				s.Standing(leading)
				for done := 0; done < clients*each; {
					synctest.Wait() // nobody goes on by himself
					var results []wire.Result
					bytes := 0
					for len(under) > 0 {
						for _, e := range <-under {
							bytes += len(e.GetData())
							results = append(results, wire.Result{ID: entryID(e)})
						}
					}
					if len(results) == 0 {
						t.Fatalf("%d of %d requests, and nothing is under way", done, clients*each)
					}
					if len(results) > 1 {
						largest = max(largest, bytes)
					}
					done += len(results)
					s.Complete(results)
				}
				all.Wait()
				if int64(largest) > c.flight {
					t.Errorf("%d bytes were under way, at most %d may be", largest, c.flight)
				}
			})
		})
	}
}

// Small requests of clients that have just begun do not wait for what a flood has under way, up to as much again.
func TestSmallOnesGoAlong(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := &fakeRaft{}
		s, stop := start(t, f, nil)
		defer stop()
		const floods = 20
		landed := 0
		f.onBatch = func(entries []*raftpb.Entry) { // until each of the flood has had a turn
			if landed += len(entries); landed <= 2*floods {
				complete(s)(entries)
			}
		}
		var all sync.WaitGroup
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		propose := func(from string, size int) {
			all.Go(func() {
				r := put("k", string(make([]byte, size)))
				r.From = from
				_, _ = s.Propose(ctx, r, Client) // until cancel
			})
		}
		for n := range floods {
			for range 4 {
				propose(fmt.Sprint("flood ", n), 100<<10)
			}
		}
		synctest.Wait() // all are there before the first goes
		s.Standing(leading)
		synctest.Wait()
		if got := f.count(); got < 2*floods || got > 2*floods+2*flightBytes/(100<<10) {
			t.Errorf("%d of the flood went", got)
		}
		before := f.count()
		const size, small = 4 << 10, 300
		for n := range small {
			propose(fmt.Sprint("small ", n), size)
			synctest.Wait()
			if n == 0 && f.count() != before+1 {
				t.Error("the first small one waits for the flood's to land")
			}
		}
		if got := f.count() - before; got < flightBytes/size || got > 2*flightBytes/size {
			t.Errorf("%d small ones are under way", got)
		}
		cancel()
		all.Wait()
	})
}

// Clients that come one by one, each when nobody else waits, are bounded too; one that is alone is not.
func TestOneByOneIsNotAlone(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := &fakeRaft{}
		s, stop := start(t, f, nil)
		defer stop()
		limits := *s.Limits()
		limits.FlightBytes = 100 << 10
		s.SetLimits(limits)
		under := make(chan []*raftpb.Entry, 10)
		f.onBatch = func(entries []*raftpb.Entry) { under <- entries }
		s.Standing(leading)
		var all sync.WaitGroup
		propose := func(from string) {
			all.Go(func() {
				r := put("k", string(make([]byte, 60<<10)))
				r.From = from
				if _, err := s.Propose(t.Context(), r, Client); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		finish := func(want int) {
			t.Helper()
			if len(under) != want {
				t.Errorf("%d batches are under way, want %d", len(under), want)
			}
			for len(under) > 0 {
				s.Complete([]wire.Result{{ID: entryID((<-under)[0])}})
			}
			synctest.Wait()
		}
		propose("one")
		propose("one")
		propose("other")
		finish(2)
		propose("one")
		finish(1)
		finish(1)
		all.Wait()
	})
}
