package watch

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

const testBudgetBytes = 1 << 20

// limitedWorld has a small budget and no window.
func limitedWorld(t *testing.T) *world { return worldWithSpare(t, 0) }

func worldWithSpare(t *testing.T, spareBytes int64) *world {
	return newWorld(t, 1000, func(c *Config) {
		c.ResponseBytesMax, c.WindowBytes = budgetDivisor*testBudgetBytes, 1
		c.SpareBytes = func() int64 { return spareBytes }
	})
}

// watching opens a stream with one watcher, and lets the stage do all that it can for it.
func (w *world) watching(req CreateRequest) *Stream {
	st := w.stage.Open(StreamConfig{})
	w.create(st, req)
	w.next(st)
	synctest.Wait()
	return st
}

// readEvents reads n events, and returns the last response.
func (w *world) readEvents(st *Stream, n int) (last Message) {
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Hour)
	defer cancel()
	for ; n > 0; n -= last.Count {
		m, err := st.Next(ctx)
		if err != nil {
			w.t.Errorf("%d events are missing: %v", n, err)
			break
		}
		last = *m
	}
	return last
}

func queuedBytes(streams []*Stream) (sum int64) {
	synctest.Wait()
	for _, st := range streams {
		st.out.mu.Lock()
		sum += st.out.bytes
		st.out.mu.Unlock()
	}
	return sum
}

func TestResumingWatchersWaitForOneBudget(t *testing.T) {
	for _, valueBytes := range []int{4000, 300_000} {
		bubble.Test(t, func(t *testing.T) {
			w, events := limitedWorld(t), 1_500_000/valueBytes
			defer w.close()
			for range events {
				w.change(op{"k", make([]byte, valueBytes)})
			}
			var streams []*Stream
			for range 40 {
				streams = append(streams, w.watching(CreateRequest{Key: []byte("k"), Start: 2}))
			}
			if n := queuedBytes(streams); n < testBudgetBytes || n > (overdraftFactor+1)*testBudgetBytes {
				t.Errorf("values of %d bytes: %d bytes are queued", valueBytes, n)
			}
			// All others read nothing. They delay the last one, but do not block it.
			w.readEvents(streams[39], events)
			streams[39].Close()
			var readers sync.WaitGroup
			for _, st := range streams[:39] {
				readers.Go(func() { w.readEvents(st, events); st.Close() })
			}
			readers.Wait()
			if w.stage.core.budget.used.Load() != 0 {
				t.Errorf("%d bytes are charged without a stream", w.stage.core.budget.used.Load())
			}
		})
	}
}

func TestStalledLiveStreamsShareTheBudgetAndDelayNobody(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const stalled, rounds, valueBytes = 20, 30, 20_000
		w, began := limitedWorld(t), time.Now()
		defer w.close()
		var streams []*Stream
		for i := range stalled {
			streams = append(streams, w.watching(CreateRequest{Key: fmt.Append(nil, i)}))
		}
		for i := range stalled * rounds {
			w.change(op{fmt.Sprint(i % stalled), make([]byte, valueBytes)})
		}
		if n := queuedBytes(streams); n > stalled*(shareBytesMin+2*valueBytes) {
			t.Errorf("%d bytes are queued", n)
		}
		w.readEvents(streams[0], rounds)
		if time.Since(began) > 0 {
			t.Errorf("a stream that reads has waited for %v", time.Since(began))
		}
	})
}

func TestRevisionAboveTheLargestResponseIsDelivered(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := limitedWorld(t)
		defer w.close()
		var deletes []op
		for _, key := range strings.Fields("a1 a2 a3 b1 b2 b3") {
			w.change(op{key, make([]byte, testBudgetBytes)})
			deletes = append(deletes, op{key: key})
		}
		watch := func(key, end string, prev bool) *Stream {
			return w.watching(CreateRequest{Key: []byte(key), End: []byte(end), PrevKV: prev, Fragment: true})
		}
		served := map[*Stream]int{watch("a", "c", true): 6, watch("b", "c", true): 3, watch("a", "c", false): 6}
		w.store.txn(deletes...)
		if err := w.stage.Events(t.Context(), w.store.batch(nil)); err != nil { // every watcher must read the store
			t.Fatal(err)
		}
		for st, events := range served {
			w.readEvents(st, events)
			st.Close()
		}
	})
}

func TestFragmentedResponseIsNotRetained(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t, 1000, func(c *Config) { c.WindowBytes = 1 })
		defer w.close()
		st, value := w.watching(CreateRequest{Key: []byte("a"), End: []byte("c"), Fragment: true}), make([]byte, 1<<20)
		w.change(op{"a", value}, op{"b", value})
		event := weak.Make(&w.readEvents(st, 2).Events[0][0])
		w.change(op{"a", []byte("small")})
		w.readEvents(st, 1)
		synctest.Wait()
		runtime.GC()
		if event.Value() != nil {
			t.Error("an event is still reachable after it was sent")
		}
	})
}

func TestSlowReadersLeaveRoomForAFastOne(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const slow, events = 40, 30
		w, value := limitedWorld(t), make([]byte, 100_000)
		defer w.close()
		for range slow + events {
			w.change(op{"k", value})
		}
		ctx, cancel := context.WithCancel(t.Context())
		var readers sync.WaitGroup
		for i := range slow { // their ranges differ, so they are in different cohorts
			st := w.watching(CreateRequest{Key: []byte("k"), End: fmt.Append(nil, "l", i), Start: int64(2 + i)})
			readers.Go(func() {
				for _, err := st.Next(ctx); err == nil && ctx.Err() == nil; _, err = st.Next(ctx) {
					time.Sleep(time.Second)
				}
			})
		}
		wait.Advance(10*time.Second + time.Second/2)
		began := time.Now()
		w.readEvents(w.watching(CreateRequest{Key: []byte("k"), Start: 2}), events)
		if time.Since(began) > events*time.Second/3 {
			t.Errorf("the fast reader took %v", time.Since(began))
		}
		cancel()
		readers.Wait()
	})
}
