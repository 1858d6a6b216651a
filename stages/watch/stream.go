package watch

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"sluice/mailbox"
	"sluice/tracing"
)

// ErrStopped is returned by Next once the stage has ended and everything it had sent was taken.
var ErrStopped = errors.New("watch: stopped")

// answersMax is how many requests of one stream may be without a taken answer: the place of each answer is
// reserved before the request is sent.
const answersMax = 16

// StreamConfig says how a stream's responses leave, and sets the limits of its outbox: zero limits mean the
// stage's.
type StreamConfig struct {
	MessagesMax int // or the number of its watchers, if that is more
	BytesMax    int64

	// Outlet is where the stream stands while it has something to send; Sender sends it. Streams of one Group
	// are put in a row. Without an Outlet one goroutine of the stream's own calls Next.
	Outlet *Outlet
	Sender Sender
	Group  uint64

	// Pieces says that the sender can write a response piece by piece; see Message.Pieces.
	Pieces bool
	// JoinsFragments says that the receiver joins the fragments of watchers that have not asked for any. These get small
	// ones, so that the receiver holds little of a response until it has room for it.
	JoinsFragments bool
	// Shared says that the receiver passes each response on to many clients. The stream then gets no notifications that
	// etcd would not send, because one client could cause them for all.
	Shared bool
}

// Stream is one Watch RPC: any number of watchers and one outbox. One goroutine calls Create, Cancel and
// Progress; another one Next, or whoever has the stream from its outlet Take. Close may be called by any, once
// they will stop.
type Stream struct {
	// Fixed at Open.
	stage   *Stage
	period  time.Duration // of progress notifications
	opened  time.Time
	answers chan struct{} // a token per reserved answer
	outlet  *Outlet       // nil without one
	sender  Sender
	group   uint64

	pieces, joinsFragments, shared bool // see StreamConfig

	// Published: the stage pushes, Next and Take take.
	out outbox

	msg       [1]Message    // owned by Next's caller until its next call
	lazy      *lazyResponse // owned by the caller of Take; nil unless one is being sent
	overtaken overtaken     // also owned by the sender

	// Owned by the stage's loop.
	watchers  map[int64]*watcher
	list      []*watcher // the same, in an order that does not depend on a map
	number    uint64     // by the time of its first watcher
	nextID    int64
	counts    [states]int // watchers by state
	behind    []*watcher  // cursors that wait for room in the outbox; may hold dead ones
	blocked   bool        // the outbox has refused something since it was last drained
	asked     bool        // a progress request waits until no watcher is catching up
	due       time.Time   // of the next progress notification
	timer     int         // place in the stage's heap of timers plus 1; 0 without a timer
	notify    int         // watchers that asked for progress notifications
	closed    bool
	following following

	slowReader bool // see promptTicks; also owned by the loop
}

// Open starts a stream. Any goroutine; never waits.
func (s *Stage) Open(cfg StreamConfig) *Stream {
	st := &Stream{
		stage: s, opened: s.cfg.Now(), answers: make(chan struct{}, answersMax), pieces: cfg.Pieces,
		joinsFragments: cfg.JoinsFragments, shared: cfg.Shared,
		period: s.cfg.ProgressInterval + time.Duration(s.cfg.Jitter()*0.1*float64(s.cfg.ProgressInterval)),
	}
	st.out.pending, st.out.budget = &s.pending, &s.core.budget
	if st.outlet, st.sender, st.group = cfg.Outlet, cfg.Sender, cfg.Group; st.outlet == nil {
		st.out.wake = make(chan struct{}, 1)
	}
	st.out.messagesMax, st.out.bytesMax = cfg.MessagesMax, cfg.BytesMax
	if cfg.MessagesMax == 0 {
		st.out.messagesMax = s.cfg.StreamMessagesMax
	}
	if cfg.BytesMax == 0 {
		st.out.bytesMax = s.cfg.StreamBytesMax
	}
	s.cfg.Metrics.Streams.Set(float64(s.streams.Add(1)))
	return st
}

// Create adds a watcher; exactly one answer with created set comes out of Next. It waits while answersMax
// answers wait to be taken, and while the stage's mailbox is full.
func (st *Stream) Create(ctx context.Context, req CreateRequest) error {
	return st.request(ctx, createMsg{st, req})
}

// Cancel ends a watcher; an answer comes when the id was known.
func (st *Stream) Cancel(ctx context.Context, id int64) error {
	return st.request(ctx, cancelMsg{st, id})
}

// Progress asks up to where the stream's watchers have seen everything. See the package comment for when an
// answer comes.
func (st *Stream) Progress(ctx context.Context) error {
	return st.request(ctx, progressMsg{st})
}

func (st *Stream) request(ctx context.Context, m Inbound) error {
	select {
	case st.answers <- struct{}{}:
	case <-st.stage.stopped:
		return ErrStopped
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := st.stage.send(ctx, m); err != nil {
		st.release()
		return err
	}
	return nil
}

// release gives the reserved place of an answer back.
func (st *Stream) release() { <-st.answers }

// Next waits for the stream's next response. The message is valid until the next call; its bytes for ever.
func (st *Stream) Next(ctx context.Context) (*Message, error) {
	for {
		st.msg[0] = Message{} // an idle stream keeps no events alive
		ms, err := st.Take(ctx, st.msg[:0], 1)
		if err != nil {
			return nil, err
		}
		if len(ms) > 0 {
			return &ms[0], nil
		}
		if err := st.await(ctx); err != nil {
			return nil, err
		}
	}
}

// Take appends the responses that wait to ms: about bytesMax bytes of them, but one at least. None: nothing
// waits, and the stream is its outlet's again. Who has it from there calls this until then, or gives it back
// with Again. It waits only for the stage's mailbox, or to read the previous values of an oversized revision.
// The bytes of the messages are valid for ever. They count as unsent until the next call.
func (st *Stream) Take(ctx context.Context, ms []Message, bytesMax int64) ([]Message, error) {
	if st.lazy != nil {
		return st.takeFragment(ms)
	}
	before := len(ms)
	ms, t := st.out.take(ms, bytesMax)
	for range t.answers {
		st.release()
	}
	if t.repaid {
		st.stage.wake()
	}
	if t.drained {
		err := st.stage.send(ctx, drainedMsg{st})
		if err != nil && !errors.Is(err, ErrStopped) && !errors.Is(err, mailbox.ErrClosed) {
			return nil, err
		}
	}
	if taken := ms[before:]; len(st.overtaken) > 0 && len(taken) > 0 {
		for i := range taken {
			st.overtaken.filter(&taken[i])
		}
		empty := func(m Message) bool { return len(m.Heads) == 0 }
		t.lazy = t.lazy && !empty(taken[len(taken)-1])
		if ms = ms[:before+len(slices.DeleteFunc(taken, empty))]; len(ms) == before {
			return st.Take(ctx, ms, bytesMax) // only an empty outbox gives the stream back
		}
	}
	if !t.lazy {
		return ms, nil
	}
	ms, lazy := ms[:len(ms)-1], &lazyResponse{Message: ms[len(ms)-1], watcher: t.watcher}
	if t.wholeBytes > 0 {
		m, err := lazy.whole(int(t.wholeBytes))
		if err != nil {
			return nil, err
		}
		return append(ms, m), nil
	}
	st.lazy = lazy
	return st.takeFragment(ms)
}

// takeFragment appends the next fragment of the lazy response. After an error, the stream must be closed.
func (st *Stream) takeFragment(ms []Message) ([]Message, error) {
	m, err := st.lazy.fragment()
	if err != nil {
		return nil, err
	}
	if len(st.lazy.Events) == 0 {
		st.lazy = nil
	}
	return append(ms, m), nil
}

// sent is the newest revision whose sending was recorded, and how long that took at most. Senders race for both: at
// worst one stamp too many is recorded.
type sent struct{ rev, worst atomic.Int64 }

// Sent says that messages of one Take have been given to the transport. Of one revision it records the first time, and
// then each that took twice as long as all before: thousands of streams that send one change leave a few stamps, the
// slowest, or one of nearly its time, among them.
func (st *Stream) Sent(ms []Message) {
	s := st.stage
	if s.cfg.Sent == nil {
		return
	}
	var stamp tracing.Stamp
	for i := range ms {
		m := &ms[i]
		if m.Queued == 0 {
			continue
		}
		if stamp.Count == 0 { // they were put in order
			stamp.First, stamp.In = uint64(m.First), m.Queued
		}
		stamp.First, stamp.Last = min(stamp.First, uint64(m.First)), max(stamp.Last, uint64(m.Last))
		stamp.Count += int32(m.Count)
		stamp.Bytes += int64(m.Bytes)
	}
	if stamp.Count == 0 {
		return
	}
	stamp.Out = tracing.Clock()
	stamp.Depth = int32(len(ms))
	took, rev := stamp.Out-stamp.In, int64(stamp.Last)
	switch newest := s.sent.rev.Load(); {
	case rev > newest:
		s.sent.rev.Store(rev)
	case took < 2*s.sent.worst.Load():
		return
	}
	s.sent.worst.Store(took)
	s.cfg.Sent.Record(stamp)
}

// Sender is that of the stream's outlet.
func (st *Stream) Sender() Sender { return st.sender }

// Stopped is closed when the stage has ended: no more responses will come.
func (st *Stream) Stopped() <-chan struct{} { return st.stage.stopped }

func (st *Stream) await(ctx context.Context) error {
	select {
	case <-st.out.wake:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-st.stage.stopped:
	}
	select {
	case <-st.out.wake: // pushed before the end
		return nil
	default:
		return ErrStopped
	}
}

// Close ends the stream and all its watchers. It never waits; what was not taken is discarded.
func (st *Stream) Close() {
	if !st.out.close() {
		return
	}
	st.stage.cfg.Metrics.Streams.Set(float64(st.stage.streams.Add(-1)))
	st.stage.retire(st)
}
