package peer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/internal/ports"
	"sluice/mailbox"
	"sluice/tests/testkit/wait"
)

// door is a way to a node that can be cut, held and closed.
type door struct {
	l      net.Listener
	target string
	mu     sync.Mutex
	conns  map[net.Conn]struct{}
	shut   bool  // nothing passes any more
	passed int   // connections so far
	budget int64 // bytes that pass towards the target until all is cut; < 0 unlimited
	held   chan struct{}
	wg     sync.WaitGroup
}

func newDoor(t *testing.T, target string) *door {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	d := &door{l: l, target: target, conns: map[net.Conn]struct{}{}, budget: -1}
	d.wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			d.wg.Go(func() { d.pass(c) })
		}
	})
	t.Cleanup(func() {
		d.close()
		d.wg.Wait()
	})
	return d
}

func (d *door) url() string { return "http://" + d.l.Addr().String() }

func (d *door) pass(c net.Conn) {
	defer c.Close()
	out, err := net.Dial("tcp", d.target)
	if err != nil {
		return
	}
	defer out.Close()
	d.mu.Lock()
	if d.shut {
		d.mu.Unlock()
		return
	}
	d.conns[c], d.conns[out] = struct{}{}, struct{}{}
	d.passed++
	d.mu.Unlock()
	var both sync.WaitGroup
	both.Go(func() { d.copy(out, c, true); out.Close(); c.Close() })
	both.Go(func() { d.copy(c, out, false); out.Close(); c.Close() })
	both.Wait()
	d.mu.Lock()
	delete(d.conns, c)
	delete(d.conns, out)
	d.mu.Unlock()
}

func (d *door) copy(dst io.Writer, src io.Reader, in bool) {
	b := make([]byte, 4096)
	for {
		n, err := src.Read(b)
		d.mu.Lock()
		held := d.held
		pass := true
		if in && d.budget >= 0 {
			d.budget -= int64(n)
			if pass = d.budget > 0; !pass {
				d.budget = -1
			}
		}
		d.mu.Unlock()
		if held != nil {
			<-held
		}
		if !pass {
			d.cut()
			return
		}
		if n > 0 {
			if _, err := dst.Write(b[:n]); err != nil {
				return
			}
		}
		if err != nil {
			return
		}
	}
}

// cut breaks all connections, and returns how many there have been.
func (d *door) cut() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	for c := range d.conns {
		c.Close()
	}
	return d.passed
}

// close cuts all, and lets nobody in any more, not even those who are at the door.
func (d *door) close() {
	d.mu.Lock()
	d.shut = true
	d.mu.Unlock()
	d.l.Close()
	d.cut()
}

// connections is how many there have been.
func (d *door) connections() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.passed
}

func (d *door) cutAfter(bytes int64) {
	d.mu.Lock()
	d.budget = bytes
	d.mu.Unlock()
}

// TestReconnect: after a cut the streams come back, and messages flow again.
func TestReconnect(t *testing.T) {
	a, b := newNode(t, 0xa), newNode(t, 0xb)
	way := newDoor(t, b.server.Listener.Addr().String())
	a.SetMembership(Membership{Members: []Member{{ID: 0xb, URLs: []string{way.url()}}}})
	b.SetMembership(Membership{Members: []Member{a.member()}})
	heard := func() int {
		a.inbox.mu.Lock()
		defer a.inbox.mu.Unlock()
		return len(received(a.inbox.inputs))
	}
	index := uint64(0)
	for range 3 {
		connected(t, a, b)
		before, sofar := way.cut(), heard()
		// b may write to a stream that is cut without knowing it yet: what it says then is lost, as it may be.
		wait.For(t, "message over a new connection", func() bool {
			index++
			b.Send(0xa, list(msgBeat(0xb, 0xa, index)))
			return way.connections() >= before+2 && heard() > sofar
		})
		connected(t, a, b)
	}
	for _, in := range a.inbox.await(t, "", func([]Input) bool { return true }) {
		if in.Gone != 0 {
			t.Error("gone, though its address took connections all along")
		}
	}
}

// TestGone: when a member's process ends, the others hear of it behind its last message, once, and quickly; a
// member that comes back can be gone again.
func TestGone(t *testing.T) {
	a := newNode(t, 0xa)
	for round := range 2 {
		b := newNode(t, 0xb)
		join(a, b)
		connected(t, a, b)
		seen := len(received(a.inbox.await(t, "", func([]Input) bool { return true })))
		for i := range uint64(50) {
			b.Send(0xa, list(msgBeat(0xb, 0xa, i+1)))
		}
		a.inbox.messages(t, seen+1)
		start := time.Now()
		b.stop()
		inputs := a.inbox.await(t, "gone", func(in []Input) bool { return count(in, isGone) == round+1 })
		t.Logf("gone after %v", time.Since(start))
		if last := inputs[len(inputs)-1]; last.Gone != 0xb && len(last.Messages) > 0 {
			t.Errorf("a message behind gone: %+v", last)
		}
		if n := len(received(inputs)); n != seen+50 {
			t.Errorf("%d messages before gone, want %d", n, seen+50)
		}
	}
	dials := time.NewTimer(5 * dialEvery)
	<-dials.C // an absence can only be waited for
	if n := count(a.inbox.await(t, "", func([]Input) bool { return true }), isGone); n != 2 {
		t.Errorf("%d times gone, want 2", n)
	}
}

func isGone(in Input) bool { return in.Gone != 0 }

func count(inputs []Input, ok func(Input) bool) (n int) {
	for _, in := range inputs {
		if ok(in) {
			n++
		}
	}
	return n
}

// TestNotGone: a member whose streams end but whose address still takes connections is not gone; nor is one that
// was never there.
func TestNotGone(t *testing.T) {
	n, e := newNode(t, 0xa), newEtcd(t, 0xe)
	end := make(chan struct{})
	e.stream = func(w http.ResponseWriter, _ *http.Request) {
		select {
		case <-end:
			w.WriteHeader(http.StatusNotFound)
		default:
			e.open(w)
			<-end
		}
	}
	never, err := ports.Free()
	if err != nil {
		t.Fatal(err)
	}
	know(n, e.member(), Member{ID: 0xf, URLs: []string{"http://" + never}})
	wait.For(t, "active peer", func() bool { return !n.ActiveSince(0xe).IsZero() })
	close(end)
	wait.For(t, "loss", func() bool { return n.ActiveSince(0xe).IsZero() })
	dials := e.dials.Load()
	wait.For(t, "more attempts", func() bool { return e.dials.Load() > dials+6 })
	if count(n.inbox.await(t, "", func([]Input) bool { return true }), isGone) != 0 {
		t.Error("gone")
	}
}

// TestGoneNeedsAllURLs: while one of several addresses answers, the member is there.
func TestGoneNeedsAllURLs(t *testing.T) {
	a, b := newNode(t, 0xa), newNode(t, 0xb)
	way := newDoor(t, b.server.Listener.Addr().String())
	dead, err := ports.Free()
	if err != nil {
		t.Fatal(err)
	}
	a.SetMembership(Membership{Members: []Member{{ID: 0xb, URLs: []string{"http://" + dead, way.url()}}}})
	b.SetMembership(Membership{Members: []Member{a.member()}})
	for range 5 {
		wait.For(t, "active peer", func() bool { return !a.ActiveSince(0xb).IsZero() })
		way.cut()
	}
	wait.For(t, "active peer", func() bool { return !a.ActiveSince(0xb).IsZero() })
	if count(a.inbox.await(t, "", func([]Input) bool { return true }), isGone) != 0 {
		t.Error("gone, though its second address takes connections")
	}
	way.close()
	a.inbox.event(t, "gone", func(in Input) bool { return in.Gone == 0xb })
}

// TestUnreachableOnce: a member that is not there is reported once, and its proposals come back, which were
// certainly not sent; again only after something was sent.
func TestUnreachableOnce(t *testing.T) {
	a := newNode(t, 0xa)
	dead, err := ports.Free()
	if err != nil {
		t.Fatal(err)
	}
	know(a, Member{ID: 0xb, URLs: []string{"http://" + dead}})
	var unsent int
	for i := range 30 {
		if refused := a.Send(0xb, list(msgBeat(0xa, 0xb, 1), msgProp(0xa, 0xb, fmt.Sprint(i)))); len(refused) > 0 {
			t.Fatalf("refused %v", refused)
		}
		a.Send(0xb, list(msgApp(0xa, 0xb, 1, uint64(i), 0, "x")))
	}
	inputs := a.inbox.await(t, "30 proposals back", func(in []Input) bool {
		unsent = 0
		for _, i := range in {
			for _, m := range i.Unsent {
				if m.GetType() == raftpb.MsgProp {
					unsent++
				}
			}
		}
		return unsent == 30
	})
	if n := count(inputs, func(in Input) bool { return in.Unreachable == 0xb }); n > 1 {
		t.Errorf("reported %d times", n)
	}
	b := newNode(t, 0xb)
	join(a, b)
	connected(t, a, b)
	a.Send(0xb, list(msgBeat(0xa, 0xb, 9)))
	b.inbox.messages(t, 1)
	b.stop()
	wait.For(t, "loss", func() bool { return a.ActiveSince(0xb).IsZero() })
	wait.For(t, "second report", func() bool {
		a.Send(0xb, list(msgBeat(0xa, 0xb, 9)))
		return count(a.inbox.await(t, "", func([]Input) bool { return true }),
			func(in Input) bool { return in.Unreachable == 0xb }) == 2
	})
}

// TestUnknown: what is for nobody comes back, so that whoever waits for a proposal hears of it.
func TestUnknown(t *testing.T) {
	a := newNode(t, 0xa)
	a.SetMembership(Membership{Removed: []uint64{0xb}})
	for _, to := range []uint64{0xb, 0xc, 0xa} {
		if refused := a.Send(to, list(msgProp(0xa, to, "x"))); len(refused) != 1 {
			t.Errorf("to %x: refused %v", to, refused)
		}
	}
}

// TestCapacityOne: lanes of one batch lose no control message, whatever the rate; they join.
func TestCapacityOne(t *testing.T) {
	one := func(c *Config, _ *httptest.Server) { c.ControlBatches, c.LogBatches = 1, 1 }
	a, b := newNode(t, 0xa, one), newNode(t, 0xb, one)
	join(a, b)
	connected(t, a, b)
	for i := range uint64(2000) {
		if refused := a.Send(0xb, list(msgProp(0xa, 0xb, fmt.Sprint(i)))); len(refused) > 0 {
			t.Fatalf("message %d refused", i)
		}
	}
	for i, m := range b.inbox.messages(t, 2000) {
		if string(m.Entries[0].Data) != fmt.Sprint(i) {
			t.Fatalf("message %d is %s", i, m.Entries[0].Data)
		}
	}
}

// TestLastAppendResponse: of several MsgAppResp in one batch only the last leaves.
func TestLastAppendResponse(t *testing.T) {
	a, b := newNode(t, 0xa), newNode(t, 0xb)
	join(a, b)
	connected(t, a, b)
	resp := func(i uint64) *raftpb.Message {
		return &raftpb.Message{Type: raftpb.MsgAppResp.Enum(), From: new(uint64(0xa)), To: new(uint64(0xb)), Index: new(i)}
	}
	a.Send(0xb, list(resp(1), msgBeat(0xa, 0xb, 1), resp(2), msgApp(0xa, 0xb, 1, 1, 1), resp(3)))
	a.Send(0xb, list(resp(4)))
	got := b.inbox.await(t, "response 4", func(in []Input) bool {
		ms := received(in)
		return len(ms) == 4
	})
	var responses []uint64
	for _, m := range received(got) {
		if m.GetType() == raftpb.MsgAppResp {
			responses = append(responses, m.GetIndex())
		}
	}
	if fmt.Sprint(responses) != "[3 4]" {
		t.Errorf("responses %v, want 3 and 4", responses)
	}
}

// TestLyingPeer: what a peer sends on its stream that it should not does no harm: the good messages around it
// arrive, malformed frames cost it its stream only.
func TestLyingPeer(t *testing.T) {
	n, e := newNode(t, 0xa), newEtcd(t, 0xe)
	b := newNode(t, 0xb)
	e.stream = func(w http.ResponseWriter, r *http.Request) {
		e.open(w)
		var g gather
		forged := func(typ raftpb.MessageType, from, to uint64) {
			g.message(&raftpb.Message{Type: typ.Enum(), From: new(from), To: new(to), Term: new(uint64(99))})
		}
		forged(raftpb.MsgHeartbeat, 0xb, 0xa)     // in another's name
		forged(raftpb.MsgApp, 0xa, 0xa)           // in our own
		forged(raftpb.MsgHeartbeat, 0xe, 0xb)     // for another
		forged(raftpb.MsgStorageAppend, 0xe, 0xa) // of raft's inside
		forged(raftpb.MsgSnap, 0xe, 0xa)          // without a database
		forged(raftpb.MsgVote, 0xdead, 0xa)       // of a removed member
		g.message(msgBeat(0xe, 0xa, 1))
		g.uint64(frameBytesMax + 1)
		_, _ = w.Write(g.buf)
		w.(http.Flusher).Flush()
		<-e.quit
	}
	n.SetMembership(Membership{Members: []Member{n.member(), e.member(), b.member()}, Removed: []uint64{0xdead}})
	b.SetMembership(Membership{Members: []Member{n.member()}})
	for i, m := range n.inbox.messages(t, 3) {
		if m.GetTerm() != 1 || m.GetFrom() != 0xe {
			t.Errorf("message %d: %v", i, m)
		}
	}
	connected(t, n, b)
	b.Send(0xa, list(msgBeat(0xb, 0xa, 5)))
	n.inbox.event(t, "message of another", func(in Input) bool {
		return len(in.Messages) > 0 && in.Messages[0].GetFrom() == 0xb
	})
}

// TestMembershipChanges: a member that leaves is dropped with its streams, and barred; one whose URL changes is
// found there; a remote becomes a member.
func TestMembershipChanges(t *testing.T) {
	a, b := newNode(t, 0xa), newNode(t, 0xb)
	a.AddRemote(b.member())
	a.Send(0xb, list(msgBeat(0xa, 0xb, 1))) // by a post: there is no stream to a remote
	b.inbox.messages(t, 1)
	// b has learned where a is from the request, and can answer.
	b.Send(0xa, list(msgBeat(0xb, 0xa, 2)))
	a.inbox.messages(t, 1)
	join(a, b)
	connected(t, a, b)
	way := newDoor(t, b.server.Listener.Addr().String())
	a.SetMembership(Membership{Members: []Member{{ID: 0xb, URLs: []string{way.url()}}}})
	b.SetMembership(Membership{Members: []Member{a.member()}})
	connected(t, a, b)
	a.SetMembership(Membership{Members: []Member{a.member()}, Removed: []uint64{0xb}})
	b.inbox.event(t, "removal", func(in Input) bool { return in.Removed && in.To == 0xa })
	if refused := a.Send(0xb, list(msgProp(0xa, 0xb, "x"))); len(refused) != 1 {
		t.Error("a removed member is sent to")
	}
}

// TestCloseSends: what was queued when Close came is still sent.
func TestCloseSends(t *testing.T) {
	a, b := newNode(t, 0xa), newNode(t, 0xb)
	join(a, b)
	connected(t, a, b)
	for i := range uint64(100) {
		a.Send(0xb, list(msgBeat(0xa, 0xb, i+1)))
	}
	a.stop()
	b.inbox.messages(t, 100)
}

// TestCalls: Sluice members call each other by name; nobody else is called.
func TestCalls(t *testing.T) {
	a, b, e := newNode(t, 0xa), newNode(t, 0xb), newEtcd(t, 0xe)
	b.Handle("echo", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(w, r.Body); err != nil {
			http.Error(w, err.Error(), http.StatusRequestEntityTooLarge)
		}
	}))
	b.Handle("fail", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "not now", http.StatusServiceUnavailable)
	}))
	know(a, b.member(), e.member())
	know(b, a.member())
	connected(t, a, b)
	ctx := t.Context()
	if got, err := a.Call(ctx, 0xb, "echo", []byte("hello")); err != nil || string(got) != "hello" {
		t.Errorf("%q %v", got, err)
	}
	if _, err := a.Call(ctx, 0xb, "fail", nil); !errors.Is(err, ErrCall) {
		t.Errorf("%v", err)
	}
	if _, err := a.Call(ctx, 0xb, "none", nil); !errors.Is(err, ErrCall) {
		t.Errorf("%v", err)
	}
	if _, err := a.Call(ctx, 0xe, "echo", nil); !errors.Is(err, ErrNotSluice) {
		t.Errorf("%v", err)
	}
	if _, err := a.Call(ctx, 0xf, "echo", nil); !errors.Is(err, ErrUnknown) {
		t.Errorf("%v", err)
	}
	left, leave := context.WithCancel(ctx)
	leave()
	const calls = 100
	at := &a.known.Load().find(0xb).urlAt
	before := at.Load()
	for range calls {
		if _, err := a.Call(left, 0xb, "echo", nil); !errors.Is(err, context.Canceled) {
			t.Fatalf("%v", err)
		}
	}
	if n := at.Load() - before; n >= calls { // a probe may fail meanwhile
		t.Errorf("callers that left have moved on to the next URL %d times", n)
	}
	a.stop()
	if _, err := a.Call(ctx, 0xb, "echo", nil); !errors.Is(err, mailbox.ErrClosed) {
		t.Errorf("%v", err)
	}
}

// TestRestarts: a member that comes and goes loses nothing that was sent while its streams were up.
func TestRestarts(t *testing.T) {
	a := newNode(t, 0xa)
	rng := rand.New(rand.NewPCG(3, 3))
	for range 5 {
		b := newNode(t, 0xb)
		join(a, b)
		connected(t, a, b)
		n := 1 + rng.IntN(200)
		for i := range n {
			a.Send(0xb, list(msgApp(0xa, 0xb, 1, uint64(i), 0, "x")))
		}
		b.inbox.messages(t, n)
		b.stop()
		wait.For(t, "loss", func() bool { return a.ActiveSince(0xb).IsZero() })
	}
}

// TestConfig: what cannot work is refused.
func TestConfig(t *testing.T) {
	good := Config{Local: 1, Cluster: 2, Version: "3.7.3", Inbox: newInbox()}
	for name, change := range map[string]func(*Config){
		"id":      func(c *Config) { c.Local = 0 },
		"cluster": func(c *Config) { c.Cluster = 0 },
		"inbox":   func(c *Config) { c.Inbox = nil },
		"version": func(c *Config) { c.Version = "3.7" },
		"minimum": func(c *Config) { c.MinClusterVersion = "x" },
	} {
		c := good
		change(&c)
		if _, err := New(c); err == nil {
			t.Errorf("%s: taken", name)
		}
	}
	tr, err := New(good)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	why := errors.New("hard stop")
	cancel(why)
	if err := tr.Run(ctx); !errors.Is(err, why) {
		t.Errorf("Run ended with %v", err)
	}
}
