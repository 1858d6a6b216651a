package propose

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
)

// route commits one batch at a time at a fixed rate, and reports each result a delay later.
type route struct {
	t     *testing.T
	stage *Stage
	delay atomic.Int64
	peak  atomic.Int64 // in flight
}

func overRoute(t *testing.T, delay time.Duration, bytesPerSecond int, test func(*route)) {
	bubble.Test(t, func(t *testing.T) {
		f := &fakeRaft{}
		s, stop := start(t, f, nil)
		r := &route{t: t, stage: s}
		r.delay.Store(int64(delay))
		var commits sync.WaitGroup
		var inflight atomic.Int64
		free := time.Now()
		f.onBatch = func(entries []*raftpb.Entry) {
			f.entries = nil
			var results []wire.Result
			var size int64
			for _, e := range entries {
				results, size = append(results, wire.Result{ID: entryID(e)}), size+int64(len(e.GetData()))
			}
			r.peak.Store(max(r.peak.Load(), inflight.Add(size)))
			busy := time.Duration(size) * time.Second / time.Duration(bytesPerSecond)
			free = time.Now().Add(max(time.Until(free), 0) + busy)
			wait := time.Until(free) + time.Duration(r.delay.Load())
			commits.Go(func() {
				time.Sleep(wait)
				inflight.Add(-size)
				s.Complete(results)
			})
		}
		s.Standing(leading)
		test(r)
		stop()
		commits.Wait()
	})
}

var zeros = make([]byte, 1<<20)

func (r *route) put(from string, size int) time.Duration {
	began := time.Now()
	req := &wire.Request{From: from, Put: &wire.PutRequest{Key: []byte("k"), Value: zeros[:size]}}
	if _, err := r.stage.Propose(r.t.Context(), req, Client); err != nil {
		r.t.Error(err)
	}
	return time.Since(began)
}

// flood keeps puts of size bytes in flight from two clients, until stop is called.
func (r *route) flood(puts, size int) (stop func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	var all sync.WaitGroup
	for i := range puts {
		all.Go(func() {
			for ctx.Err() == nil {
				r.put(fmt.Sprint("flood ", i%2), size)
			}
		})
	}
	return func() { cancel(); all.Wait() }
}

// burst returns how long 100 puts of 300 KB from two clients take.
func (r *route) burst() time.Duration {
	began := time.Now()
	var all sync.WaitGroup
	for i := range 100 {
		all.Go(func() { r.put(fmt.Sprint("client ", i%2), 300_000) })
	}
	all.Wait()
	return time.Since(began)
}

func (r *route) medianOfSmallPuts() time.Duration {
	var took []time.Duration
	for range 11 {
		took = append(took, r.put("small", 100))
	}
	slices.Sort(took)
	return took[len(took)/2]
}

func TestTwoWritersOfLargeValuesFillALongLink(t *testing.T) {
	for _, delay := range []time.Duration{70 * time.Millisecond, 140 * time.Millisecond, 300 * time.Millisecond} {
		overRoute(t, delay, 200e6, func(r *route) {
			if took := r.burst(); took > 20*delay { // one put at a time would take 100
				t.Errorf("commits of %v: the first burst took %v", delay, took)
			}
			if took := r.burst(); took > 3*delay+time.Second/2 {
				t.Errorf("commits of %v: the second burst took %v", delay, took)
			}
		})
	}
}

func TestChangedInFlightLimitIgnoresTheLatency(t *testing.T) {
	for _, limit := range []int64{400 << 10, 2 << 20} {
		overRoute(t, 140*time.Millisecond, 200e6, func(r *route) {
			limits := *r.stage.Limits()
			limits.FlightBytes, limits.UncommittedBytes = limit, limit/2
			r.stage.SetLimits(limits)
			r.burst()
			if r.peak.Load() > limit {
				t.Errorf("%d bytes were in flight with a limit of %d", r.peak.Load(), limit)
			}
		})
	}
}

// The delay that a flood causes itself is no reason to let more of it in.
func TestFloodOnASlowDiskDoesNotWidenTheInFlightLimit(t *testing.T) {
	const rate = 25 << 20
	for _, size := range []int{100 << 10, 300 << 10, 1 << 20} {
		overRoute(t, time.Millisecond, rate, func(r *route) {
			defer r.flood(40, size)()
			time.Sleep(2 * time.Second)
			limit := time.Duration(max(flightBytes, size)+size+10<<10)*time.Second/rate + 2*time.Millisecond
			if took := r.medianOfSmallPuts(); took > limit {
				t.Errorf("beside values of %d bytes, a small put takes %v, want at most %v", size, took, limit)
			}
		})
	}
}

func TestReportedInFlightLimitIsTheOneInEffect(t *testing.T) {
	overRoute(t, 140*time.Millisecond, 200e6, func(r *route) {
		r.burst()
		if r.stage.FlightBytes() < 8<<20 {
			t.Errorf("the limit is reported as %d, and %d bytes were in flight", r.stage.FlightBytes(), r.peak.Load())
		}
		limits := *r.stage.Limits()
		limits.FlightBytes = 1 << 20
		r.stage.SetLimits(limits)
		if r.stage.FlightBytes() != 1<<20 {
			t.Errorf("a fixed limit of 1 MiB is reported as %d", r.stage.FlightBytes())
		}
	})
}
