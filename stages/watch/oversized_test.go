package watch

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
)

// The previous values of so many keys easily fit the largest response of limitedWorld, barely fit it, barely exceed
// it, and exceed it by far.
const fittingKeys, barelyFittingKeys, barelyOversizedKeys, oversizedKeys = 30, 69, 70, 200

func numberedKey(i int) []byte { return fmt.Appendf(nil, "%03d", i) }

func valueOf(key []byte) []byte { return bytes.Repeat(key, 20_000) }

func prevWatcher(from, to int, fragment bool) CreateRequest {
	return CreateRequest{Key: numberedKey(from), End: numberedKey(to), PrevKV: true, Fragment: fragment}
}

// deleteUnder stores keys, opens a stream for each request, and deletes the keys in revision 3.
func (w *world) deleteUnder(keys int, requests ...CreateRequest) []*Stream {
	return w.deleteUnderStreams(keys, StreamConfig{}, requests...)
}

func (w *world) deleteUnderStreams(keys int, cfg StreamConfig, requests ...CreateRequest) (streams []*Stream) {
	var puts, deletes []op
	for i := range keys {
		key := numberedKey(i)
		puts, deletes = append(puts, op{string(key), valueOf(key)}), append(deletes, op{key: string(key)})
	}
	w.change(puts...)
	for _, r := range requests {
		st := w.stage.Open(cfg)
		w.create(st, r)
		w.next(st)
		streams = append(streams, st)
	}
	w.store.txn(deletes...)
	w.change() // without the events, so every watcher must read the store
	synctest.Wait()
	return streams
}

func (w *world) decodeNext(st *Stream) *pb.WatchResponse {
	r := new(pb.WatchResponse)
	m, err := st.Next(w.t.Context())
	if err == nil {
		err = proto.Unmarshal(m.AppendTo(nil, wire.Header{}), r)
	}
	if err != nil {
		w.t.Error(err)
	}
	return r
}

// expectDeletions reads up to the last fragment of a response.
func (w *world) expectDeletions(st *Stream, from, to int, prev bool) {
	for more := true; more; {
		r := w.decodeNext(st)
		for _, ev := range r.Events {
			key := numberedKey(from)
			if ev.Type.String() != "DELETE" || !bytes.Equal(ev.Kv.Key, key) || ev.Kv.ModRevision != 3 ||
				bytes.Equal(ev.PrevKv.GetValue(), valueOf(key)) != prev {
				w.t.Errorf("the event of %s is %.100v", key, ev)
			}
			from++
		}
		more = r.Fragment
	}
	if from != to {
		w.t.Errorf("the response ends before key %d, want %d", from, to)
	}
}

func TestRevisionThatFitsKeepsItsPreviousValuesAcrossACompaction(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := limitedWorld(t)
		defer w.close()
		const keys = barelyFittingKeys
		streams := w.deleteUnderStreams(keys, StreamConfig{Pieces: true},
			prevWatcher(0, keys, true), prevWatcher(0, keys, false))
		w.store.compactAt(3)
		for _, st := range streams {
			w.expectDeletions(st, 0, keys, true)
		}
	})
}

func TestOversizedRevisionIsReadOneFragmentAtATime(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w, all := limitedWorld(t), prevWatcher(0, oversizedKeys, true)
		defer w.close()
		streams := w.deleteUnder(oversizedKeys, all, all)
		if n := queuedBytes(streams); n > testBudgetBytes {
			t.Fatalf("%d bytes are queued", n)
		}
		for i, st := range streams {
			first := w.decodeNext(st)
			w.create(st, CreateRequest{Key: []byte("other")}) // its response must not come between the fragments
			synctest.Wait()
			if i == 0 {
				w.expectDeletions(st, len(first.Events), oversizedKeys, true)
			} else {
				w.store.compactAt(3)
				if r := w.decodeNext(st); !r.Canceled || r.CompactRevision != 3 || len(r.Events) > 0 {
					t.Errorf("after a compaction, the response continues with %.100v", r)
				}
			}
			if !first.Fragment || proto.Size(first) > shareBytesMin || !w.decodeNext(st).Created {
				t.Errorf("the first fragment has %d bytes, or the next response is missing", proto.Size(first))
			}
		}
	})
}

func TestOnlyAnIndivisibleResponseAboveTheLimitEndsItsWatcher(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const parts, keys = 20, oversizedKeys / 20
		w, all := limitedWorld(t), prevWatcher(0, oversizedKeys, false)
		defer w.close()
		plain, putsOnly := all, all
		plain.PrevKV, putsOnly.NoDelete = false, true
		requests := []CreateRequest{all, plain, putsOnly}
		for i := range parts {
			requests = append(requests, prevWatcher(i*keys, (i+1)*keys, false))
		}
		streams := w.deleteUnder(oversizedKeys, requests...)
		if n := queuedBytes(streams); n > budgetDivisor*testBudgetBytes {
			t.Fatalf("%d bytes are queued", n)
		}
		if r := w.decodeNext(streams[0]); r.CompactRevision != 3 || !strings.Contains(r.CancelReason, "memory limit") {
			t.Errorf("the watcher of all previous values got %.100v", r)
		}
		w.expectDeletions(streams[1], 0, oversizedKeys, false)
		var readers sync.WaitGroup
		for i, st := range streams[3:] {
			readers.Go(func() { w.expectDeletions(st, i*keys, (i+1)*keys, true); st.Close() })
		}
		readers.Wait()
		w.change(op{"000", []byte("again")})
		w.readEvents(streams[2], 1)
	})
}

func TestRevisionsBeforeAnOversizedOneAreDelivered(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := limitedWorld(t)
		defer w.close()
		w.store.txn(op{"a", make([]byte, 10*testBudgetBytes)})
		w.store.txn(op{"b", []byte("small")})
		w.store.txn(op{key: "a"})
		w.change()
		st := w.watching(CreateRequest{Key: []byte("a"), End: []byte("c"), PrevKV: true, Start: 3})
		if r := w.decodeNext(st); len(r.Events) != 1 || w.decodeNext(st).CompactRevision != 4 {
			t.Errorf("got %d events, want one and then the cancellation", len(r.Events))
		}
	})
}

func TestResponseThatBarelyExceedsTheLimitIsNotHeld(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := limitedWorld(t)
		defer w.close()
		streams := w.deleteUnder(barelyOversizedKeys,
			prevWatcher(0, barelyOversizedKeys, true), prevWatcher(0, barelyOversizedKeys, false))
		if n := queuedBytes(streams); n > testBudgetBytes {
			t.Errorf("%d bytes are queued", n)
		}
		w.expectDeletions(streams[0], 0, barelyOversizedKeys, true)
		if r := w.decodeNext(streams[1]); !r.Canceled {
			t.Errorf("the watcher without fragments got %.100v", r)
		}
	})
}

func TestOverlappingResponsesAboveTheLimitShareTheSpareMemory(t *testing.T) {
	const keys, need = 100, 100 * 60_100
	for spare, delivered := range map[int64]bool{need: true, need - 150_000: false} {
		bubble.Test(t, func(t *testing.T) {
			w := worldWithSpare(t, spare)
			defer w.close()
			streams := w.deleteUnder(keys, prevWatcher(0, keys, false), prevWatcher(1, keys, false))
			w.store.compactAt(3) // a later scan would find no previous values
			for from, st := range streams {
				if delivered {
					w.expectDeletions(st, from, keys, true)
				} else if r := w.decodeNext(st); !r.Canceled {
					t.Errorf("got %d events without the memory for them", len(r.Events))
				}
			}
		})
	}
}

func TestStalledWatchersDoNotEachHoldALargeRevision(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w, resumed := limitedWorld(t), prevWatcher(0, fittingKeys, true)
		defer w.close()
		w.deleteUnder(fittingKeys)
		resumed.Start = 3
		var streams []*Stream
		for range 10 {
			streams = append(streams, w.watching(resumed))
			for range scannedTicks {
				w.stage.Tick()
				synctest.Wait()
			}
		}
		if n := queuedBytes(streams); n > budgetDivisor*testBudgetBytes {
			t.Errorf("%d bytes are queued", n)
		}
		for _, st := range streams {
			w.expectDeletions(st, 0, fittingKeys, true)
		}
	})
}

func TestCancelledWatcherCanListOrResumeAtTheReportedRevision(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w, again := limitedWorld(t), prevWatcher(0, oversizedKeys, false)
		defer w.close()
		st := w.deleteUnder(oversizedKeys, again)[0]
		again.Start = w.decodeNext(st).CompactRevision
		if again.Start != 3 {
			t.Fatalf("revision %d is reported, but the newest is 3", again.Start)
		}
		if got := w.decodeNext(w.watching(again)).CompactRevision; got != 4 {
			t.Errorf("a watcher that resumes at revision 3 is sent to %d", got)
		}
		w.change(op{"other", []byte("v")})
		again.Start = 2
		st = w.watching(again)
		w.decodeNext(st)
		if w.decodeNext(st).CompactRevision != 4 {
			t.Error("a watcher is not sent past a revision that is no longer the newest")
		}
	})
}
