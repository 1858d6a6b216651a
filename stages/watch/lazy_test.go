package watch

import (
	"bytes"
	"math"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"sluice/internal/testkit/slow"
	"sluice/runtime/bubble"
	"sluice/stages/wire"
)

// A compaction between two pieces takes the remaining previous values, but the response keeps its announced length.
func TestOversizedResponseIsWrittenInPieces(t *testing.T) {
	slow.Test(t)
	for _, compactAfter := range []int{0, 1, 2, oversizedKeys - 1, math.MaxInt} {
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
			if compactAfter == 0 {
				w.store.compactAt(3)
			}
			pieces := 0
			err = m.Pieces(func(piece []byte) error {
				if pieces++; pieces == compactAfter { // each has one event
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
			if err != nil || r.Fragment || len(r.Events) != oversizedKeys {
				t.Fatalf("%d events: %v", len(r.Events), err)
			}
			for i, ev := range r.Events {
				key := numberedKey(i)
				if !bytes.Equal(ev.Kv.Key, key) || bytes.Equal(ev.PrevKv.GetValue(), valueOf(key)) != (i < compactAfter) {
					t.Fatalf("with a compaction after %d pieces, the event of %s is %.100v", compactAfter, key, ev)
				}
			}
		})
	}
}

func TestManyWatchersShareAResponseThatIsSmallerThanOneEventForEach(t *testing.T) {
	for watchers, shared := range map[int]bool{barelyFittingKeys - 1: false, barelyFittingKeys: true} {
		bubble.Test(t, func(t *testing.T) {
			w := limitedWorld(t)
			defer w.close()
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
