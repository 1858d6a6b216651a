package rpc

import (
	"bytes"
	"context"
	"errors"
	"io"
	"runtime"
	"slices"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"sluice/server/access/auditing"
	"sluice/server/rpc/response"
	"sluice/stages/propose"
	"sluice/stages/watch"
	"sluice/stages/wire"
)

// wireStream is a stream whose transport the test plays.
type wireStream struct {
	ctx      context.Context
	requests chan *pb.WatchRequest
	block    chan struct{} // SendMsg waits until it is closed; nil: it does not

	mu   sync.Mutex
	got  []*pb.WatchResponse
	more chan struct{} // a token after each message
	raw  [][]byte      // the last piece of each message
}

func newWireStream(ctx context.Context) *wireStream {
	return &wireStream{ctx: ctx, requests: make(chan *pb.WatchRequest, 100), more: make(chan struct{}, 10_000)}
}

func (w *wireStream) Context() context.Context     { return w.ctx }
func (w *wireStream) SetHeader(metadata.MD) error  { return nil }
func (w *wireStream) SendHeader(metadata.MD) error { return nil }
func (w *wireStream) SetTrailer(metadata.MD)       {}

func (w *wireStream) RecvMsg(m any) error {
	select {
	case r, ok := <-w.requests:
		if !ok {
			return io.EOF
		}
		b, err := proto.Marshal(r)
		if err != nil {
			return err
		}
		return m.(*call).receive(mem.BufferSlice{mem.SliceBuffer(b)}, new(response.Pool))
	case <-w.ctx.Done():
		return w.ctx.Err()
	}
}

func (w *wireStream) SendMsg(m any) error {
	if w.block != nil {
		select {
		case <-w.block:
		case <-w.ctx.Done():
			return w.ctx.Err()
		}
	}
	bufs := m.(*response.Message).Take()
	r := new(pb.WatchResponse)
	if err := proto.Unmarshal(bufs.Materialize(), r); err != nil {
		return err
	}
	w.sent(r, bufs[len(bufs)-1].ReadOnlyData())
	bufs.Free()
	return nil
}

func (w *wireStream) sent(r *pb.WatchResponse, last []byte) {
	w.mu.Lock()
	w.got = append(w.got, r)
	w.raw = append(w.raw, last)
	w.mu.Unlock()
	w.more <- struct{}{}
}

// await returns once n messages have come.
func (w *wireStream) await(t *testing.T, n int) []*pb.WatchResponse {
	t.Helper()
	for ctx := within(t); ; {
		w.mu.Lock()
		got := w.got
		w.mu.Unlock()
		if len(got) >= n {
			return got
		}
		select {
		case <-w.more:
		case <-ctx.Done():
			t.Fatalf("%d of %d messages", len(got), n)
		}
	}
}

func (w *wireStream) create(key string) { w.createFrom(key, 0) }

// createFrom begins at revision start: it misses nothing, whenever the stage comes to it.
func (w *wireStream) createFrom(key string, start int64) {
	w.requests <- &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: []byte(key), StartRevision: start},
	}}
}

// holdingStream is one whose transport can hold back what it sends.
type holdingStream struct {
	*wireStream
	held    *int // messages that are held back, of all streams of the connection
	flushes *int // that had something to send
	calls   *int // that held messages back
}

func (h *holdingStream) SendHeld(m any) error {
	*h.held++
	*h.calls++
	return h.SendMsg(m)
}

func (*holdingStream) AwaitSent() {}

func (h *holdingStream) SendHeldEach(first []byte, parts [][]byte, last []byte) error {
	*h.calls++
	for _, part := range parts {
		r := new(pb.WatchResponse)
		if err := proto.Unmarshal(slices.Concat(first, part, last), r); err != nil {
			return err
		}
		*h.held++
		h.sent(r, last)
	}
	return nil
}

func (h *holdingStream) Flush() {
	if *h.held > 0 {
		*h.flushes++
	}
	*h.held = 0
}

func (s *Server) serveFake(ss grpc.ServerStream) (ended chan error) {
	ended = make(chan error, 1)
	counted := &countedStream{
		ServerStream: ss, ctx: ss.Context(), server: s, method: s.called("/etcdserverpb.Watch/Watch"),
		audited: auditing.Off,
	}
	go func() { ended <- s.serveWatch(counted) }()
	return ended
}

// contract/client-api.md 7.8: clients that do not read hold up nobody, however many they are.
func TestSlowWatchersHoldUpNobody(t *testing.T) {
	s := newServer(t)
	ctx, cancel := context.WithCancel(t.Context())
	var ends []chan error
	for range runtime.GOMAXPROCS(0) + 10 {
		slow := newWireStream(ctx)
		slow.block = make(chan struct{})
		slow.create("k")
		ends = append(ends, s.serveFake(slow))
	}
	quick := newWireStream(ctx)
	ends = append(ends, s.serveFake(quick))
	quick.create("k")
	quick.await(t, 1)
	for n := range 10 {
		if _, err := s.kv(t).Put(within(t), &pb.PutRequest{Key: []byte("k")}); err != nil {
			t.Fatal(err)
		}
		if r := quick.await(t, n+2)[n+1]; len(r.Events) != 1 {
			t.Fatalf("got %v", r)
		}
	}
	cancel()
	for _, ended := range ends {
		if err := <-ended; err == nil {
			t.Error("a stream ended without an error")
		}
	}
}

// A client that reads again gets all that it has missed, in order.
func TestSlowWatcherGoesOn(t *testing.T) {
	s := newServer(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	slow := newWireStream(ctx)
	slow.block = make(chan struct{})
	ended := s.serveFake(slow)
	slow.createFrom("k", 2)
	kv := s.kv(t)
	const puts = 600 // more than wait in an outbox
	for range puts {
		if _, err := kv.Put(within(t), &pb.PutRequest{Key: []byte("k")}); err != nil {
			t.Fatal(err)
		}
	}
	close(slow.block)
	next := int64(2)
	for n := 2; next < puts+2; n++ {
		for _, ev := range slow.await(t, n)[n-1].Events {
			if ev.Kv.ModRevision != next {
				t.Fatalf("event at %d, want %d", ev.Kv.ModRevision, next)
			}
			next++
		}
	}
	cancel()
	<-ended
}

// The end of the client's requests does not end the stream; an error of the transport does.
func TestWatchEndsWithItsTransport(t *testing.T) {
	s := newServer(t)
	broken := errors.New("broken")
	w := newWireStream(t.Context())
	ended := s.serveFake(failing{w, broken})
	w.create("k")
	if err := <-ended; !errors.Is(err, broken) {
		t.Errorf("ended with %v", err)
	}
	close(w.requests)
}

type failing struct {
	*wireStream
	err error
}

func (f failing) SendMsg(any) error { return f.err }

// performance.md 3.4: an event that many watch is encoded once, and its bytes are shared; the watchers of a stream get
// it together; what the streams of a connection get from one batch leaves with one flush.
func TestEventSharedAndFlushedOnce(t *testing.T) {
	m := newTestMember(t)
	s := New(Config{BcryptCost: 4}, m) // it does not serve: the test does what its goroutines would
	defer s.Shutdown(t.Context())
	ctx, cancel := context.WithCancel(t.Context())
	const streams, watchers = 5, 4
	held, flushes, calls := 0, 0, 0
	var all []*wireStream
	var ends []chan error
	for range streams {
		w := newWireStream(ctx)
		all = append(all, w)
		ends = append(ends, s.serveFake(&holdingStream{w, &held, &flushes, &calls}))
		for range watchers {
			w.create("k")
		}
	}
	send := func(n int) {
		for _, w := range all {
			for len(w.got) < n {
				if err := s.watches.SendNext(within(t)); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	send(watchers)
	put := &wire.PutRequest{Key: []byte("k"), Value: bytes.Repeat([]byte("v"), 100)}
	if _, err := m.Propose(within(t), &wire.Request{Put: put}, propose.Client); err != nil {
		t.Fatal(err)
	}
	passed(t, m)
	flushes, calls = 0, 0
	send(2 * watchers)
	if flushes != 1 || calls != streams {
		t.Errorf("%d flushes, %d calls for %d streams", flushes, calls, streams)
	}
	shared := &all[0].raw[watchers][0]
	for _, w := range all {
		ids := map[int64]bool{}
		for _, r := range w.got[watchers:] {
			ids[r.WatchId] = true
		}
		if len(ids) != watchers {
			t.Errorf("%d of %d watchers got the event", len(ids), watchers)
		}
		for _, raw := range w.raw[watchers:] {
			if &raw[0] != shared {
				t.Fatal("an event's bytes were copied")
			}
		}
	}
	cancel()
	for _, ended := range ends {
		<-ended
	}
}

// passed returns once the watch stage has worked on everything that was applied before.
func passed(t *testing.T, m *testMember) {
	t.Helper()
	st := m.OpenWatch(watch.StreamConfig{})
	defer st.Close()
	for range 2 { // the first answer may come from the middle of a batch
		if err := st.Create(within(t), watch.CreateRequest{Key: []byte("other")}); err != nil {
			t.Fatal(err)
		}
		if _, err := st.Next(within(t)); err != nil {
			t.Fatal(err)
		}
	}
}
