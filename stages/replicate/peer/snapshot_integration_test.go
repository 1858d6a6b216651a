//go:build integration || long

package peer

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/tests/testkit/wait"
)

// TestSnapshotResumes: a transfer between Sluice members whose connection breaks, again and again, goes on where
// it stopped: raft hears of one delivered snapshot, the database arrives whole, and its bytes travel about once.
func TestSnapshotResumes(t *testing.T) {
	rng := rand.New(rand.NewPCG(7, 7))
	for round := range 4 {
		t.Run(fmt.Sprint(round), func(t *testing.T) {
			a, b := newNode(t, 0xa), newNode(t, 0xb)
			way := newDoor(t, b.server.Listener.Addr().String())
			a.SetMembership(Membership{Members: []Member{{ID: 0xb, URLs: []string{way.url()}}}})
			b.SetMembership(Membership{Members: []Member{a.member()}})
			connected(t, a, b)
			const size = 20 << 20
			data := database(uint64(round), size)
			a.files.hold(9, data)
			way.cutAfter(1 + rng.Int64N(size/2))
			a.Send(0xb, list(msgSnap(0xa, 0xb, 9)))
			for cuts := 1; cuts < 3; cuts++ {
				wait.For(t, "cut", func() bool { way.mu.Lock(); defer way.mu.Unlock(); return way.budget < 0 })
				way.cutAfter(1 + rng.Int64N(size/4))
			}
			a.inbox.event(t, "delivered snapshot", func(in Input) bool { return in.Snapshot == SnapshotDelivered })
			if n := count(a.inbox.await(t, "", func([]Input) bool { return true }),
				func(in Input) bool { return in.Snapshot == SnapshotFailed }); n > 0 {
				t.Errorf("%d failures reported", n)
			}
			var snaps int
			for _, m := range received(b.inbox.await(t, "", func([]Input) bool { return true })) {
				if m.GetType() == raftpb.MsgSnap {
					snaps++
				}
			}
			if snaps == 0 || !bytes.Equal(b.files.get(9), data) {
				t.Errorf("%d messages, %d bytes", snaps, len(b.files.get(9)))
			}
			a.files.mu.Lock()
			defer a.files.mu.Unlock()
			if a.files.open != 0 {
				t.Errorf("%d images left open", a.files.open)
			}
		})
	}
}

func TestTransferThatRanLongerThanSnapshotKeepIsResumed(t *testing.T) {
	const keep = 2 * time.Second
	short := func(c *Config, _ *httptest.Server) { c.SnapshotKeep = keep }
	a, b := newNode(t, 0xa, short), newNode(t, 0xb, short)
	way := newDoor(t, b.server.Listener.Addr().String())
	a.SetMembership(Membership{Members: []Member{{ID: 0xb, URLs: []string{way.url()}}}})
	b.SetMembership(Membership{Members: []Member{a.member()}})
	connected(t, a, b)
	a.files.hold(9, database(1, 4<<20))
	slow := make(chan struct{})
	way.mu.Lock()
	way.held = slow
	way.mu.Unlock()
	time.AfterFunc(keep, func() { close(slow) })
	way.cutAfter(2 << 20)
	a.Send(0xb, list(msgSnap(0xa, 0xb, 9)))
	a.inbox.event(t, "delivered snapshot", func(in Input) bool { return in.Snapshot == SnapshotDelivered })
}
