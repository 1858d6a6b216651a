package watchsend

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	"sluice/internal/clientapi"
	"sluice/server/conn/clientconn"
	"sluice/server/h2"
	"sluice/stages/apply/auth"
	"sluice/stages/watch"
	"sluice/tracing/metrics"
)

const (
	// takeBytesMax is the size of a batch. After takesMax batches, other streams go first.
	takeBytesMax = 256 << 10
	takesMax     = 4
)

// Stream is the sending side of one Watch RPC. Its fields do not change.
type Stream struct {
	s      *Senders
	ss     grpc.ServerStream
	held   heldStream       // nil if ss does not implement it
	pieces pieceStream      // likewise
	conn   *clientconn.Conn // nil if the connection is not tracked
	origin clientconn.Origin
	meters *metrics.RPC
	st     *watch.Stream
	guard  *guard
	ctx    context.Context
	cancel context.CancelCauseFunc
}

var _ watch.Sender = (*Stream)(nil)

// heldStream is an optional extension of a transport's stream. It lets the responses to a batch of events leave in one
// write per connection. The transport also flushes before it blocks, and when a stream ends.
type heldStream interface {
	// SendHeld is like SendMsg, but the message may stay buffered until any stream of the connection is flushed.
	SendHeld(m any) error
	// SendHeldEach is SendHeld for encoded messages: one for each of parts, between first and last. It may retain
	// last, which must not be modified afterwards.
	SendHeldEach(first []byte, parts [][]byte, last []byte) error
	Flush()
	// AwaitSent waits until the transport queues no message of this stream.
	AwaitSent()
}

// pieceStream is another optional extension. It sends a message without holding all of it.
type pieceStream interface {
	// SendPieces sends a message of size bytes: first, and then whatever rest writes.
	SendPieces(size int, first []byte, rest func(write func([]byte) error) error) error
}

// Open opens a stream of the watch stage whose responses go to ss, and are counted in meters. Sending stops when ctx
// ends. A failure to send calls cancel, which must end ctx. The caller must close the stream.
func (s *Senders) Open(
	ctx context.Context, cancel context.CancelCauseFunc, ss grpc.ServerStream, meters *metrics.RPC,
) *Stream {
	w := &Stream{s: s, ss: ss, conn: clientconn.FromContext(ctx), meters: meters, ctx: ctx, cancel: cancel}
	w.origin = w.conn.Origin(ctx)
	w.held, _ = ss.(heldStream)
	w.pieces, _ = ss.(pieceStream)
	cfg := watch.StreamConfig{Outlet: s.outlet, Sender: w, Group: w.conn.ID(), Pieces: w.pieces != nil}
	_, cfg.JoinsFragments = h2.Incoming(ctx, clientapi.JoinsFragmentsKey)
	_, cfg.Shared = h2.Incoming(ctx, clientapi.SharedWatchKey)
	w.st = s.cfg.Open(cfg)
	w.guard = &guard{watchers: make(map[int64]*grant), shared: cfg.Shared}
	s.addGuarded(w)
	return w
}

// NoteRead is [watch.Outlet.NoteRead] for the streams of conn.
func (s *Senders) NoteRead(conn *clientconn.Conn, key []byte, revision int64) {
	s.outlet.NoteRead(conn.ID(), key, revision)
}

// Close removes the stream's watchers. It does not wait for a send in progress.
func (w *Stream) Close() {
	w.st.Close()
	w.s.removeGuarded(w)
}

// Stage returns a context that ends when the watch stage stops.
func (w *Stream) Stage() context.Context { return w.s.stageContext(w.st) }

// Create adds a watcher for user. It retains the keys of r.
func (w *Stream) Create(r watch.CreateRequest, user auth.Principal) error {
	p := &grant{user: user, key: r.Key, end: r.End}
	if !user.Unchecked {
		p.caller = user.Name
	}
	w.guard.expect(p)
	return w.st.Create(w.ctx, r)
}

// Cancel removes a watcher.
func (w *Stream) Cancel(id int64) error { return w.st.Cancel(w.ctx, id) }

// Progress requests a progress notification.
func (w *Stream) Progress() error { return w.st.Progress(w.ctx) }

// Send implements watch.Sender. It sends the queued responses.
func (w *Stream) Send() {
	b := w.s.batches.Get().(*batch)
	defer w.s.batches.Put(b)
	w.guard.sending.Lock()
	defer w.guard.sending.Unlock()
	for range takesMax {
		var err error
		if b.msgs, err = w.st.Take(w.ctx, b.msgs[:0], takeBytesMax); err != nil {
			w.cancel(err)
			return
		}
		if len(b.msgs) == 0 {
			return
		}
		if err := w.s.cfg.Fenced(); err != nil {
			clear(b.msgs)
			w.cancel(err)
			return
		}
		err = w.sendPermitted(b)
		clear(b.msgs)
		if err != nil {
			w.s.cfg.Metrics.StreamFailures.WithLabelValues("send", "watch").Inc()
			w.cancel(err)
			return
		}
	}
	w.s.outlet.Again(w.st)
}

// Flush implements watch.Sender.
func (w *Stream) Flush() {
	if w.held != nil {
		w.held.Flush()
	}
}

// send sends a batch. The metrics record the average duration for each of its responses.
func (w *Stream) send(b *batch) error {
	start := w.s.cfg.Now()
	b.begin(w.s)
	size, n := 0, 0
	for i := range b.msgs {
		if m := &b.msgs[i]; m.Count == 0 {
			head := parseHead(m.Heads[0])
			w.countRejection(head)
			w.s.reportFailure(head)
		}
		bytes, err := w.sendMessage(b, &b.msgs[i])
		if err != nil {
			return err
		}
		w.countSent(&b.msgs[i], bytes)
		size += bytes
		n += len(b.msgs[i].Heads)
	}
	w.st.Sent(b.msgs)
	// The next Take returns these bytes to the stage's budget. Small live events are not worth a waiting goroutine.
	if w.held != nil && (size >= takeBytesMax || slices.ContainsFunc(b.msgs, catchesUp)) {
		defer w.held.AwaitSent()
	}
	w.meters.Sent.Add(float64(n))
	each := w.s.cfg.Now().Sub(start).Seconds() / float64(n)
	m := w.s.cfg.Metrics
	singleEvents := 0
	for i := range b.msgs {
		responses := len(b.msgs[i].Heads)
		switch count := b.msgs[i].Count / responses; {
		case count == 1:
			singleEvents += responses
		case count > 1:
			m.WatchSendLoop.Observe(each, responses)
			m.WatchSendLoopPerEvent.Observe(each/float64(count), responses)
		case parseHead(b.msgs[i].Heads[0]).control():
			m.WatchSendLoopControl.Observe(each)
		default:
			m.WatchSendLoopProgress.Observe(each)
		}
	}
	if singleEvents > 0 {
		m.WatchSendLoop.Observe(each, singleEvents)
		m.WatchSendLoopPerEvent.Observe(each, singleEvents)
	}
	return nil
}

func catchesUp(m watch.Message) bool { return m.CatchUp }

// sendMessage sends the responses of one message and returns their size.
func (w *Stream) sendMessage(b *batch, m *watch.Message) (size int, err error) {
	header := b.encodedHeader(m.Revision)
	size = len(m.Heads)*len(header) + m.Bytes
	if m.Pieces != nil {
		w.s.cfg.Metrics.ClientSentBytes.Add(float64(size))
		return size, w.pieces.SendPieces(size, slices.Concat(header, m.Heads[0]), m.Pieces)
	}
	if w.held != nil && len(m.Events) <= 1 && !m.Large {
		var events []byte
		if len(m.Events) == 1 {
			events = m.Events[0]
		}
		w.s.cfg.Metrics.ClientSentBytes.Add(float64(size)) // these bypass the codec
		return size, w.held.SendHeldEach(header, m.Heads, events)
	}
	for _, head := range m.Heads {
		switch {
		case m.Large && w.pieces != nil:
			err = w.sendUncompressed(slices.Concat(header, head), m.Events)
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

// sendUncompressed sends one response, and copies only a small part of its events at a time.
func (w *Stream) sendUncompressed(first []byte, events [][]byte) error {
	const pieceBytes = 32 << 10
	size := len(first)
	for _, ev := range events {
		size += len(ev)
	}
	w.s.cfg.Metrics.ClientSentBytes.Add(float64(size))
	return w.pieces.SendPieces(size, first, func(write func([]byte) error) (err error) {
		for len(events) > 0 && err == nil {
			piece := slices.Clip(events[0])
			for events = events[1:]; len(events) > 0 && len(piece)+len(events[0]) <= pieceBytes; events = events[1:] {
				piece = append(piece, events[0]...)
			}
			err = write(piece)
		}
		return err
	})
}
