package peer

import (
	"bytes"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
	"time"

	"sluice/tests/testkit/wait"
)

func database(seed uint64, size int) []byte {
	b := make([]byte, size)
	rand.NewChaCha8([32]byte{byte(seed)}).Read(b)
	return b
}

// TestSnapshotReceiverRestarts: a receiver that has forgotten the transfer gets all of it again.
func TestSnapshotReceiverRestarts(t *testing.T) {
	a, b := newNode(t, 0xa), newNode(t, 0xb)
	way := newDoor(t, b.server.Listener.Addr().String())
	a.SetMembership(Membership{Members: []Member{{ID: 0xb, URLs: []string{way.url()}}}})
	b.SetMembership(Membership{Members: []Member{a.member()}})
	connected(t, a, b)
	data := database(1, 8<<20)
	a.files.hold(9, data)
	way.cutAfter(3 << 20)
	a.Send(0xb, list(msgSnap(0xa, 0xb, 9)))
	wait.For(t, "cut", func() bool { way.mu.Lock(); defer way.mu.Unlock(); return way.budget < 0 })
	b.mu.Lock()
	tr := b.transfers[0xa]
	b.mu.Unlock()
	if tr != nil {
		tr.abandon(errAbandoned)
	}
	a.inbox.event(t, "delivered snapshot", func(in Input) bool { return in.Snapshot == SnapshotDelivered })
	if !bytes.Equal(b.files.get(9), data) {
		t.Errorf("%d bytes", len(b.files.get(9)))
	}
}

func TestSnapshotCanBeRefusedByItsAnnouncedSize(t *testing.T) {
	a, b := newNode(t, 0xa), newNode(t, 0xb)
	b.files.mu.Lock()
	b.files.room = 1000
	b.files.mu.Unlock()
	a.SetMembership(Membership{Members: []Member{b.member()}})
	b.SetMembership(Membership{Members: []Member{a.member()}})
	connected(t, a, b)
	a.files.hold(9, database(1, 1001))
	a.Send(0xb, list(msgSnap(0xa, 0xb, 9)))
	if in := a.inbox.event(t, "status", func(in Input) bool { return in.Snapshot != 0 }); in.Snapshot != SnapshotFailed {
		t.Errorf("%+v", in)
	}
}

// TestSnapshotToEtcd: etcd gets the plain POST: message, then database, no header or trailer of ours; the answers
// mean what they mean.
func TestSnapshotToEtcd(t *testing.T) {
	data := database(2, 300_000)
	for _, c := range []struct {
		status int
		want   SnapshotStatus
	}{{204, SnapshotDelivered}, {400, SnapshotFailed}, {412, SnapshotFailed}, {500, SnapshotFailed}, {200, SnapshotFailed}} {
		t.Run(strconv.Itoa(c.status), func(t *testing.T) {
			n, e := newNode(t, 0xa), newEtcd(t, 0xe)
			know(n, e.member())
			n.files.hold(9, data)
			m := msgSnap(0xa, 0xe, 9)
			got := make(chan []byte, 1)
			e.post = func(w http.ResponseWriter, r *http.Request, b []byte) {
				if r.URL.Path != "/raft/snapshot" || r.Header.Get("Content-Type") != "application/octet-stream" ||
					r.Header.Get(headerTransfer) != "" || len(r.Trailer) > 0 || r.ContentLength != -1 {
					t.Errorf("%s %v %v", r.URL, r.Header, r.Trailer)
				}
				got <- b
				w.WriteHeader(c.status)
			}
			n.Send(0xe, list(m))
			var g gather
			g.message(m)
			if b := <-got; !bytes.Equal(b, append(g.buf, data...)) {
				t.Errorf("body of %d bytes, want %d", len(b), len(g.buf)+len(data))
			}
			in := n.inbox.event(t, "status", func(in Input) bool { return in.Snapshot != 0 })
			if in.Snapshot != c.want || in.To != 0xe || (in.Unreachable == 0xe) != (c.want == SnapshotFailed) {
				t.Errorf("%+v", in)
			}
		})
	}
}

// TestSnapshotWithoutImage: a snapshot whose database is not held fails at once; a second one finds no room while
// one waits behind one that is under way.
func TestSnapshotWithoutImage(t *testing.T) {
	n, e := newNode(t, 0xa), newEtcd(t, 0xe)
	know(n, e.member())
	n.Send(0xe, list(msgSnap(0xa, 0xe, 9)))
	n.inbox.event(t, "failure", func(in Input) bool { return in.Snapshot == SnapshotFailed && in.To == 0xe })
	arrived, answer := make(chan struct{}, 4), make(chan struct{})
	e.post = func(w http.ResponseWriter, _ *http.Request, _ []byte) {
		arrived <- struct{}{}
		<-answer
		w.WriteHeader(204)
	}
	n.files.hold(10, []byte("x"))
	n.Send(0xe, list(msgSnap(0xa, 0xe, 10)))
	<-arrived
	if refused := n.Send(0xe, list(msgSnap(0xa, 0xe, 10))); len(refused) != 0 {
		t.Errorf("refused %v", refused)
	}
	if refused := n.Send(0xe, list(msgSnap(0xa, 0xe, 10))); len(refused) != 1 {
		t.Error("a third one found room")
	}
	close(answer)
	n.inbox.await(t, "two deliveries", func(in []Input) bool {
		return count(in, func(in Input) bool { return in.Snapshot == SnapshotDelivered }) == 2
	})
}

// TestSnapshotDamaged: a database whose checksum or length is not what was announced is not kept, nor is its message
// handed over.
func TestSnapshotDamaged(t *testing.T) {
	n, e := newNode(t, 0xa), newEtcd(t, 0xe)
	know(n, e.member())
	var g gather
	g.message(msgSnap(0xe, 0xa, 5))
	for size, name := range map[string]string{"8": "no checksum", "7": "too long", "9": "too short"} {
		resp, text := request(t, n, "POST", "/raft/snapshot", append(bytes.Clone(g.buf), "database"...), func(h http.Header) {
			h.Set(headerTransfer, "t"+size)
			h.Set(headerOffset, "0")
			h.Set(headerSize, size)
		})
		if resp.StatusCode != http.StatusInternalServerError {
			t.Errorf("%s: %d %q", name, resp.StatusCode, text)
		}
	}
	for _, bad := range []func(http.Header){
		func(h http.Header) { h.Set(headerTransfer, "t") },
		func(h http.Header) { h.Set(headerTransfer, "t"); h.Set(headerOffset, "-1"); h.Set(headerSize, "1") },
		func(h http.Header) { h.Set(headerTransfer, "t"); h.Set(headerOffset, "0"); h.Set(headerSize, "x") },
	} {
		if resp, text := request(t, n, "POST", "/raft/snapshot", g.buf, bad); resp.StatusCode != http.StatusBadRequest {
			t.Errorf("%d %q", resp.StatusCode, text)
		}
	}
	resp, _ := request(t, n, "POST", "/raft/snapshot", g.buf, func(h http.Header) {
		h.Set(headerTransfer, "nobody's")
		h.Set(headerOffset, "5")
		h.Set(headerSize, "8")
	})
	if resp.StatusCode != http.StatusConflict {
		t.Errorf("resumed nothing: %d", resp.StatusCode)
	}
	if n.files.get(5) != nil || len(received(n.inbox.await(t, "", func([]Input) bool { return true }))) > 0 {
		t.Error("a damaged database was taken")
	}
}

// TestSnapshotGivenUp: a transfer that nobody goes on with is given up after SnapshotKeep, and fails at the sender.
func TestSnapshotGivenUp(t *testing.T) {
	short := func(c *Config, _ *httptest.Server) { c.SnapshotKeep = 300 * time.Millisecond }
	a, b := newNode(t, 0xa, short), newNode(t, 0xb, short)
	way := newDoor(t, b.server.Listener.Addr().String())
	a.SetMembership(Membership{Members: []Member{{ID: 0xb, URLs: []string{way.url()}}}})
	b.SetMembership(Membership{Members: []Member{a.member()}})
	connected(t, a, b)
	a.files.hold(9, database(1, 8<<20))
	way.cutAfter(2 << 20)
	a.Send(0xb, list(msgSnap(0xa, 0xb, 9)))
	wait.For(t, "cut", func() bool { way.mu.Lock(); defer way.mu.Unlock(); return way.budget < 0 })
	way.close()
	a.inbox.event(t, "failure", func(in Input) bool { return in.Snapshot == SnapshotFailed })
	wait.For(t, "end of the transfer", func() bool { b.mu.Lock(); defer b.mu.Unlock(); return len(b.transfers) == 0 })
}

func TestWithdrawnSnapshotIsNotResumed(t *testing.T) {
	a, b := newNode(t, 0xa), newNode(t, 0xb)
	way := newDoor(t, b.server.Listener.Addr().String())
	a.SetMembership(Membership{Members: []Member{{ID: 0xb, URLs: []string{way.url()}}}})
	b.SetMembership(Membership{Members: []Member{a.member()}})
	connected(t, a, b)
	a.files.hold(9, database(1, 4<<20))
	a.files.mu.Lock()
	a.files.once = true
	a.files.mu.Unlock()
	way.cutAfter(1 << 20)
	a.Send(0xb, list(msgSnap(0xa, 0xb, 9)))
	a.inbox.event(t, "failure", func(in Input) bool { return in.Snapshot == SnapshotFailed })
	if b.files.get(9) != nil {
		t.Error("the database arrived")
	}
}
