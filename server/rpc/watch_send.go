package rpc

import (
	"context"
	"runtime"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"sluice/server/internal/clientconn"
	"sluice/server/internal/response"
	"sluice/stages/watch"
	"sluice/stages/wire"
	"sluice/tracing"
)

const (
	// sharedEventBytes is the size from which a piece of events is sent from where it is, shared by all who watch
	// it, instead of being copied into the answer's chunk.
	sharedEventBytes = 1 << 10
	// takeBytesMax is how much of a stream is sent at once, and takesMax how often before others have their turn.
	takeBytesMax = 256 << 10
	takesMax     = 4
)

// watchStream is one Watch RPC. It sends for itself on the goroutines of sendWatches.
type watchStream struct {
	// Fixed.
	s      *Server
	ss     grpc.ServerStream
	held   heldStream       // what ss offers beyond; nil if nothing
	conn   *clientconn.Conn // nil for one that is not ours
	meters *tracing.RPC
	st     *watch.Stream
	guard  *watchGuard // nil without RecheckWatches
	ctx    context.Context
	cancel context.CancelCauseFunc
}

var _ watch.Sender = (*watchStream)(nil)

// heldStream is what a transport's streams may offer beside SendMsg, so that the responses of a batch of
// events leave in one write per connection. SendHeld is SendMsg, but what it sends may stay in the
// connection's output until Flush is called on any stream of the connection. SendHeldEach does the same with
// messages that are encoded already: one for each of parts, between first and last. Of all three only last may be
// kept, which must not be changed any more. Before they wait for anything, and when a stream ends, the transport
// flushes by itself.
type heldStream interface {
	SendHeld(m any) error
	SendHeldEach(first []byte, parts [][]byte, last []byte) error
	Flush()
}

// sendWatches sends for all watch streams, as one of several goroutines: so few that a change which thousands
// watch does not stand in the way of everybody else, and so many that one is free whatever the others wait for.
// A client that does not read holds one of them until it reads, or is gone.
func (s *Server) sendWatches(ctx context.Context) {
	for {
		st, err := s.outlet.Next(ctx)
		if err != nil {
			return
		}
		if s.freeSenders.Add(-1) == 0 {
			s.freeSenders.Add(1)
			go s.sendWatches(ctx)
		}
		s.sendGroup(st)
		runtime.Gosched() // puts and reads first
		if s.freeSenders.Add(1) > s.sendersKept {
			s.freeSenders.Add(-1)
			return
		}
	}
}

// sendGroup sends for st, and for the streams behind it in the outlet as long as they share its connection:
// what they have leaves together.
func (s *Server) sendGroup(st *watch.Stream) {
	for st != nil {
		sender := st.Sender()
		sender.Send()
		if st = s.outlet.More(st); st == nil {
			sender.Flush()
		}
	}
}

// Send sends what waits.
func (w *watchStream) Send() {
	b := w.s.watchBatches.Get().(*watchBatch)
	defer w.s.watchBatches.Put(b)
	if w.guard != nil {
		w.guard.sending.Lock()
		defer w.guard.sending.Unlock()
	}
	for range takesMax {
		var err error
		if b.msgs, err = w.st.Take(w.ctx, b.msgs[:0], takeBytesMax); err != nil || len(b.msgs) == 0 {
			return // the end of the stream, or of what it has
		}
		if w.s.fence.Fenced() != nil {
			clear(b.msgs)
			w.cancel(errFenced)
			return
		}
		if w.guard != nil {
			err = w.sendPermitted(b)
		} else {
			err = w.send(b)
		}
		clear(b.msgs)
		if err != nil {
			w.s.streamFailed("send", "watch")
			w.cancel(err)
			return
		}
	}
	w.s.outlet.Again(w.st)
}

// Flush implements watch.Sender.
func (w *watchStream) Flush() {
	if w.held != nil {
		w.held.Flush()
	}
}

// send sends a batch. All its responses are said to have taken as long as the average.
func (w *watchStream) send(b *watchBatch) error {
	start := w.s.cfg.Now()
	b.begin(w.s)
	size, n := 0, 0
	for i := range b.msgs {
		bytes, err := w.sendMessage(b, &b.msgs[i])
		if err != nil {
			return err
		}
		size += bytes
		n += len(b.msgs[i].Heads)
	}
	w.st.Sent(b.msgs)
	if w.conn != nil {
		w.conn.Meter.Count(0, 0, size)
	}
	w.meters.Sent.Add(float64(n))
	each := w.s.cfg.Now().Sub(start).Seconds() / float64(n)
	m := w.s.cfg.Metrics
	with := 0
	for i := range b.msgs {
		responses := len(b.msgs[i].Heads)
		switch count := b.msgs[i].Count / responses; {
		case count == 1:
			with += responses
		case count > 1:
			m.WatchSendLoop.Observe(each, responses)
			m.WatchSendLoopPerEvent.Observe(each/float64(count), responses)
		case answersRequest(&b.msgs[i]):
			m.WatchSendLoopControl.Observe(each)
		default:
			m.WatchSendLoopProgress.Observe(each)
		}
	}
	if with > 0 {
		m.WatchSendLoop.Observe(each, with)
		m.WatchSendLoopPerEvent.Observe(each, with)
	}
	return nil
}

// sendMessage sends the responses of one message and returns their bytes.
func (w *watchStream) sendMessage(b *watchBatch, m *watch.Message) (size int, err error) {
	header := b.encodedHeader(m.Revision)
	size = len(m.Heads)*len(header) + m.Bytes
	if w.held != nil && len(m.Events) <= 1 {
		var events []byte
		if len(m.Events) == 1 {
			events = m.Events[0]
		}
		w.s.codec.sent.Add(float64(size))
		return size, w.held.SendHeldEach(header, m.Heads, events)
	}
	for _, head := range m.Heads {
		switch {
		case w.held != nil:
			err = w.held.SendHeld(b.pieces(m, head))
		case m.Bytes/len(m.Heads) < sharedEventBytes:
			err = w.ss.SendMsg(b.exact(m, head))
		default:
			err = w.ss.SendMsg(b.pieces(m, head))
		}
		if err != nil {
			return 0, err
		}
	}
	return size, nil
}

// answersRequest says whether m, which has no events, answers a request; else it is a progress notification.
func answersRequest(m *watch.Message) bool {
	control := false
	_ = fields(m.Heads[0], func(num protowire.Number, v uint64, _ []byte) error {
		control = control || (num == 3 || num == 4) && v != 0 // created, canceled
		return nil
	})
	return control
}

// watchBatch is the pooled working memory of Send.
type watchBatch struct {
	s       *Server
	msgs    []watch.Message
	header  wire.Header
	encoded []byte // header, as a field; empty: it has to be encoded
}

// begin starts a batch: the term of its headers is of now.
func (b *watchBatch) begin(s *Server) {
	b.s = s
	now := s.header(b.header.Revision)
	if now != b.header {
		b.header, b.encoded = now, b.encoded[:0]
	}
}

// encodedHeader is the header of responses at a revision, valid until the next call.
func (b *watchBatch) encodedHeader(revision int64) []byte {
	if b.header.Revision != revision || len(b.encoded) == 0 {
		b.header.Revision = revision
		b.encoded = b.header.AppendField(b.encoded[:0])
	}
	return b.encoded
}

// exact is pieces for a small response, in a buffer of its own size. grpc-go queues 64 KiB of responses for a client
// that does not read, which in pooled chunks would retain a hundred times as much.
func (b *watchBatch) exact(m *watch.Message, head []byte) *response.Message {
	r := new(response.Message)
	r.Set(mem.SliceBuffer(slices.Concat(append([][]byte{b.encoded, head}, m.Events...)...)))
	return r
}

// pieces puts the response with head together, behind the header that was encoded last. Small pieces of its events
// are copied into one chunk, large ones are shared.
func (b *watchBatch) pieces(m *watch.Message, head []byte) *response.Message {
	a := response.NewBuilder(b.s.cfg.Buffers, m.Bytes/len(m.Heads)+len(b.encoded))
	a.Append(b.encoded)
	a.Append(head)
	for _, evs := range m.Events {
		if len(evs) < sharedEventBytes {
			a.Append(evs)
			continue
		}
		a.AppendShared(evs)
	}
	return a.Finish()
}
