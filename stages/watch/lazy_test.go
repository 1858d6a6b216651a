package watch

import (
	"bytes"
	"math"
	"slices"
	"testing"
	"testing/synctest"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/slow"
)

// A compaction between two pieces cancels the watcher, and the response keeps its announced length.
func TestOversizedResponseIsWrittenInPieces(t *testing.T) {
	slow.Test(t)
	for _, compactAfter := range []int{1, 2, oversizedKeys - 1, math.MaxInt} {
		bubble.Test(t, func(t *testing.T) {
			w := limitedWorld(t)
			defer w.close()
			streams := w.deleteUnderStreams(oversizedKeys, StreamConfig{Pieces: true}, prevWatcher(0, oversizedKeys, false))
			if n := queuedBytes(streams); n > testBudgetBytes {
				t.Fatalf("%d bytes are queued", n)
			}
			m, err := streams[0].Next(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			var events []byte
			pieces := 0
			err = m.Pieces(func(piece []byte) error {
				pieces++ // each has one event
				if pieces == compactAfter {
					w.store.compactAt(3)
				}
				events = append(events, piece...)
				return nil
			})
			if err != nil || len(m.Heads[0])+len(events) != m.Bytes {
				t.Fatalf("%d bytes of events in a response of %d: %v", len(events), m.Bytes, err)
			}
			var r pb.WatchResponse
			err = proto.Unmarshal(append(m.AppendTo(nil, wire.Header{}), events...), &r)
			if err != nil || r.Fragment || len(r.Events) != min(compactAfter, oversizedKeys) {
				t.Fatalf("%d events: %v", len(r.Events), err)
			}
			cut := len(r.Events) < oversizedKeys
			w.change(op{"000", []byte("again")})
			synctest.Wait()
			later, _ := streams[0].Take(t.Context(), nil, 1)
			if r.Canceled != cut || (r.CompactRevision == 3) != cut || (len(later) == 0) != cut {
				t.Errorf("after %d events, cancelled is %t, and %d responses follow", len(r.Events), r.Canceled, len(later))
			}
			for i, ev := range r.Events {
				key := numberedKey(i)
				if !bytes.Equal(ev.Kv.Key, key) || !bytes.Equal(ev.PrevKv.GetValue(), valueOf(key)) {
					t.Fatalf("with a compaction after %d pieces, the event of %s is %.100v", compactAfter, key, ev)
				}
			}
		})
	}
}

func TestOvertakenWatcherGetsNothingMoreAndKeepsItsID(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w, all := limitedWorld(t), prevWatcher(0, oversizedKeys, false)
		defer w.close()
		all.ID = 7
		st := w.deleteUnderStreams(oversizedKeys, StreamConfig{Pieces: true}, all)[0]
		w.change(op{"000", []byte("queued")})
		synctest.Wait()
		w.store.compactAt(3)
		if r := w.decodeNext(st); r.CompactRevision != 3 || r.CancelReason != ReasonOvertaken {
			t.Errorf("got %.100v", r)
		}
		w.expectRevisions(st)
		if err := st.Cancel(t.Context(), all.ID); err != nil || !w.decodeNext(st).Canceled {
			t.Errorf("the client's cancellation gets no response: %v", err)
		}
		w.create(st, all)
		w.next(st)
		w.change(op{"000", []byte("for the new watcher")})
		w.expectRevisions(st, 5)
	})
}

func TestManyWatchersShareAResponseThatIsSmallerThanOneEventForEach(t *testing.T) {
	for watchers, shared := range map[int]bool{barelyFittingKeys - 1: false, barelyFittingKeys: true} {
		bubble.Test(t, func(t *testing.T) {
			w := limitedWorld(t)
			defer w.close()
			w.watching(CreateRequest{Key: []byte("unread")}) // its event leaves too little room for the response
			w.change(op{"unread", make([]byte, 200_000)})
			requests := slices.Repeat([]CreateRequest{prevWatcher(0, barelyFittingKeys, false)}, watchers)
			streams := w.deleteUnderStreams(barelyFittingKeys, StreamConfig{Pieces: true}, requests...)
			m, err := streams[0].Next(t.Context())
			if err != nil || (m.Pieces == nil) != shared {
				t.Errorf("%d watchers: the response is in pieces: %t: %v", watchers, m.Pieces != nil, err)
			}
		})
	}
}

func TestPaddingHasItsLengthAndDecodesToNothing(t *testing.T) {
	for _, n := range []int{0, 2, 3, 4, 5, pieceBytes - 1, pieceBytes, pieceBytes + 1, 3*pieceBytes + 7} {
		var padding []byte
		err := pad(n, func(piece []byte) error {
			padding = append(padding, piece...)
			return nil
		})
		var r pb.WatchResponse
		if err != nil || len(padding) != n || proto.Unmarshal(padding, &r) != nil || proto.Size(&r) != 0 {
			t.Errorf("%d bytes of padding, want %d, decode to %v: %v", len(padding), n, &r, err)
		}
	}
}
