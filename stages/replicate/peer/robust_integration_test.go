//go:build integration || long

package peer

import (
	"fmt"
	"net/http/httptest"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/tests/testkit/wait"
)

// TestFullLanes: a peer that reads nothing fills its lanes and nothing else: control messages join until their
// bound and are then handed back, MsgApp is dropped and reported, not every time; another peer is served all along; when the
// peer reads again, what was queued arrives in order.
func TestFullLanes(t *testing.T) {
	for _, capacity := range []int{1, 100} {
		t.Run(fmt.Sprint(capacity), func(t *testing.T) {
			a := newNode(t, 0xa, func(c *Config, _ *httptest.Server) {
				c.ControlBatches, c.LogBatches, c.LogBytesMax = capacity, capacity, 4<<20
			})
			b, c := newNode(t, 0xb), newNode(t, 0xc)
			join(a, b, c)
			connected(t, a, b)
			connected(t, a, c)
			open := b.inbox.block()
			value := string(make([]byte, 256<<10))
			for i := range uint64(200) { // 50 MiB: more than lanes and sockets hold
				a.Send(0xb, list(msgApp(0xa, 0xb, 1, i, 0, value)))
			}
			var refused []*raftpb.Message
			sent := uint64(0)
			for ; len(refused) == 0 && sent < 1_000_000; sent++ {
				m := msgBeat(0xa, 0xb, sent+1)
				m.Context = make([]byte, 8)
				refused = a.Send(0xb, list(m))
				if sent%1000 == 0 {
					a.Send(0xc, list(msgBeat(0xa, 0xc, 1)))
				}
			}
			if len(refused) == 0 {
				t.Fatal("a million messages found room")
			}
			for _, box := range a.Mailboxes() {
				if st := box.Stats(); st.Depth > capacity {
					t.Errorf("%s: depth %d of %d", st.Name, st.Depth, capacity)
				}
			}
			c.inbox.messages(t, int((sent+999)/1000))
			open()
			a.inbox.event(t, "report", func(in Input) bool { return in.Unreachable == 0xb })
			got := received(b.inbox.await(t, "the last control message", func(in []Input) bool {
				for _, m := range received(in) {
					if m.GetType() == raftpb.MsgHeartbeat && m.GetTerm() == sent-1 {
						return true
					}
				}
				return false
			}))
			term, index := uint64(0), int64(-1)
			for _, m := range got {
				switch m.GetType() {
				case raftpb.MsgHeartbeat:
					if m.GetTerm() != term+1 {
						t.Fatalf("heartbeat %d behind %d", m.GetTerm(), term)
					}
					term = m.GetTerm()
				case raftpb.MsgApp:
					if int64(m.GetIndex()) <= index {
						t.Fatalf("entry %d behind %d", m.GetIndex(), index)
					}
					index = int64(m.GetIndex())
				}
			}
			if n := count(a.inbox.await(t, "", func([]Input) bool { return true }),
				func(in Input) bool { return in.Unreachable == 0xb }); n > 50 {
				t.Errorf("reported %d times, for 200 batches that were dropped or sent in turns", n)
			}
		})
	}
}

// TestSilentPeer: a stream on which nothing comes, not even heartbeats, is dropped after 5 s and dialled again.
func TestSilentPeer(t *testing.T) {
	n, e := newNode(t, 0xa), newEtcd(t, 0xe)
	know(n, e.member())
	wait.For(t, "streams", func() bool { return e.dials.Load() == 2 })
	start := time.Now()
	wait.For(t, "new streams", func() bool { return e.dials.Load() >= 4 })
	if took := time.Since(start); took < opTimeout/2 {
		t.Errorf("dropped after %v", took)
	}
}
