package watch

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"sluice/mailbox"
	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
)

func TestWindowKeepsRecentRevisionsWithinItsLimits(t *testing.T) {
	for _, c := range []struct{ revisions, bytes, floor int64 }{
		{10_000, 1000, 1}, {10_001, 1000, 2}, {32, 1 << 20, 1}, {33, 1 << 20, 2},
	} {
		w, event := newCore(Config{}.withDefaults()).window, make([]byte, c.bytes-entryOverhead)
		w.reset(1)
		for rev := range c.revisions {
			w.add(&entry{rev: rev + 1, one: [1][]byte{event}})
			w.trim()
		}
		if !w.covers(c.floor, 0) || w.covers(c.floor-1, 0) || int64(w.n) != c.revisions-c.floor+1 {
			t.Errorf("%+v: %d events are kept from revision %d", c, w.n, w.floor)
		}
	}
}

func TestWindowIsDroppedAfterEnoughEventsWithoutWatchers(t *testing.T) {
	for _, perRevision := range []int{1, 128, desertedMax} {
		c := newCore(Config{}.withDefaults())
		apply := func() {
			rev := c.rev + 1
			c.revision(rev, slices.Repeat([]wire.Event{{Key: []byte("k"), Rev: rev, KV: []byte("\n\x01k")}}, perRevision))
		}
		for range desertedMax / perRevision {
			apply()
		}
		kept := c.window.n
		apply()
		if kept != desertedMax || c.window.n != 0 || c.window.covers(c.rev, 0) {
			t.Errorf("%d events per revision: kept %d, and then %d", perRevision, kept, c.window.n)
		}
	}
}

func TestStreamQueuesResponsesUpToItsLimits(t *testing.T) {
	for _, c := range []struct{ watchers, bytes, fit int }{
		{1, 100, 256}, {1000, 100, 1000}, {1, 1 << 20, 8}, {1, 9 << 20, 1},
	} {
		st := New(Config{}).Open(StreamConfig{})
		st.out.widen(c.watchers)
		for i := range c.fit + 1 {
			ok, _ := st.out.push([]item{{Message: Message{Heads: make([][]byte, 1), Bytes: c.bytes}}})
			if ok != (i < c.fit) {
				t.Fatalf("%+v: response %d was queued: %t", c, i+1, ok)
			}
		}
	}
}

func TestEventsWaitForRoomInTheMailbox(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		box := mailbox.NewSized(mailbox.Config{Capacity: 100, BytesMax: 39_000}, InboundBytes)
		s := New(Config{In: box.Receiver(), Self: box.Sender(mailbox.Wait)})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		batch := wire.EventBatch{Events: []wire.Event{{KV: make([]byte, 5000), Prev: make([]byte, 5000)}}}
		for i, want := range []error{nil, nil, nil, context.DeadlineExceeded} {
			if err := s.Events(ctx, batch); !errors.Is(err, want) {
				t.Errorf("batch %d: %v, want %v", i+1, err, want)
			}
		}
	})
}
