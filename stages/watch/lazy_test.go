package watch

import (
	"slices"
	"testing"
	"testing/synctest"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"sluice/tests/testkit/bubble"
)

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
