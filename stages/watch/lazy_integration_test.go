//go:build integration || long

package watch

import (
	"bytes"
	"math"
	"testing"
	"testing/synctest"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
)

// A compaction between two pieces cancels the watcher, and the response keeps its announced length.
func TestOversizedResponseIsWrittenInPieces(t *testing.T) {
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
