package peer

import (
	"strings"
	"testing"
	"time"
)

func TestDiscardedAppendsDoNotArriveAndLaterOnesDo(t *testing.T) {
	const queued = 200
	a, b := newNode(t, 0xa), newNode(t, 0xb)
	join(a, b)
	connected(t, a, b)
	open := b.inbox.block()
	for i := range uint64(queued) {
		if len(a.Send(0xb, list(msgApp(0xa, 0xb, 2, i, i, strings.Repeat("x", 100<<10))))) > 0 {
			t.Fatalf("append %d was refused", i)
		}
	}
	a.ClearLink(2)
	open()
	a.Send(0xb, list(msgApp(0xa, 0xb, 3, 0, 0, "later")))
	b.inbox.event(t, "append of the later term", func(in Input) bool {
		return len(in.Messages) > 0 && in.Messages[len(in.Messages)-1].GetTerm() == 3
	})
	connected(t, a, b)
	if n := len(b.inbox.messages(t, 1)); n > queued/2 {
		t.Errorf("%d of %d appends have arrived", n, queued)
	}
	a.inbox.event(t, "report of the loss", func(in Input) bool { return in.Unreachable == 0xb })

	a.discard.Store(&discard{term: 2, until: time.Now()}) // the resignation has failed
	a.Send(0xb, list(msgApp(0xa, 0xb, 2, queued, queued, "again")))
	b.inbox.event(t, "append after the pause", func(in Input) bool {
		return len(in.Messages) > 0 && in.Messages[len(in.Messages)-1].GetIndex() == queued
	})
}
