package tracing

import (
	"context"
	"encoding/binary"
	"errors"
	"math"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"

	"sluice/internal/pacer"
	"sluice/mailbox"
)

const (
	// spansPerRequest is what a sampled request takes of that: about what is made of a write on three members.
	spansPerRequest = 20
	// tailPerSecond bounds the requests that are told of although they were not sampled.
	tailPerSecond = 100
	// settle is how long after its end a request is told of: its flush and the followers' stamps come later.
	settle = 300 * time.Millisecond
	// tellingsMax is how many requests may wait to be told of.
	tellingsMax = 4096
)

// Config is what a Tracer is made with. Zero values are not defaults unless said.
type Config struct {
	Name     string // of the member
	Address  string // of the server, as its spans name it: host and port of a client URL
	Port     int64
	Slow     time.Duration // 0: no request is slow
	Queued   time.Duration // in propose's queue, 0: none was queued long
	Samples  int           // of a million requests whose client has not decided it
	Spans    int           // a second, at most, of requests sampled at the head
	Mailbox  int           // requests that may wait to be told of; 0: 4096
	Beat     time.Duration // between a leader's heartbeats
	Exporter Exporter      // nil: there are records, but no spans
	Logger   *zap.Logger   // nil discards
	Metrics  *TraceMetrics // nil discards
	// IgnoreParent applies Samples to every request, whatever the client's traceparent says about sampling.
	IgnoreParent bool
}

// Exporter takes spans. Any goroutine may call it; it never waits.
type Exporter interface {
	// Room says whether spans would be taken now: what nobody will take need not be made.
	Room() bool
	// Export takes spans, which belong to it from then on, or drops and counts them.
	Export(spans []Span)
}

// Tracer decides which requests are told of, and tells of them: of a slow one in a Record, of these and the sampled
// ones in spans, if there is an exporter. A nil Tracer does neither. Start, Finish and Noticed never wait and may be
// called by any goroutine; what finds no room is dropped and counted.
//
// Owns:       what waits to be told of; the newest records.
// Receives:   finished trips, contexts that came with entries; questions of other members.
// Emits:      records and their log lines; spans to the exporter; questions to other members.
// Invariants: nothing is made of what is dropped. A question is answered from stamps or not at all.
// When full:  drops and counts. Other members are asked for at most askMax, all at once.
type Tracer struct {
	cfg    Config // fixed
	in     *mailbox.Mailbox[telling]
	hurry  chan struct{} // closed by Close
	closed atomic.Bool
	home   atomic.Pointer[Home] // set by Settle, read by the worker and by Answer

	counters  counters
	breakdown *breakdown

	// Settings that change while it runs.
	slow, queued atomic.Int64  // nanoseconds
	bound        atomic.Uint64 // of the upper 63 bits of a trace id: below it a request is sampled
	head, tail   *pace

	asked, questions *pace
	askedAgain       *pace // of followers about reads, which adds spans only: it takes nothing from verdicts
	records          records
	pulse            pulse
	stalls           stallMonitor
	spared           map[uint64]int64 // of the worker: members that have not answered, and until when they are not asked
	flushes          flushes          // of the worker
}

// NewTracer makes a Tracer. It tells of nothing before Settle, and nothing is sent before its Run.
func NewTracer(cfg Config) *Tracer {
	if cfg.Logger == nil {
		cfg.Logger = zap.NewNop()
	}
	if cfg.Metrics == nil {
		cfg.Metrics = NewMetrics(false).Trace
	}
	if cfg.Mailbox <= 0 {
		cfg.Mailbox = tellingsMax
	}
	now := Clock()
	t := &Tracer{
		cfg: cfg, counters: newCounters(cfg.Metrics), hurry: make(chan struct{}),
		in:   mailbox.New[telling](mailbox.Config{Name: "tracer", Capacity: cfg.Mailbox}),
		head: newPace(int64(cfg.Spans), now), tail: newPace(tailPerSecond, now),
		asked: newPace(askedPerSecond, now), askedAgain: newPace(askedPerSecond, now),
		questions: newPace(questionsPerSecond, now),
		records:   records{log: cfg.Logger, lines: newPace(recordLinesPerSecond, now)},
		spared:    make(map[uint64]int64),
	}
	t.breakdown = newBreakdown(cfg.Metrics, &t.home)
	t.SetSlow(cfg.Slow)
	t.SetQueued(cfg.Queued)
	t.SetSamples(cfg.Samples)
	return t
}

// Home is the member that a Tracer belongs to. Any goroutine may call its functions, which do not wait, but for Ask.
type Home struct {
	ID      uint64
	Trails  *Trails
	Leader  func() uint64   // 0 for none
	Members func() []Fellow // this one among them
	// Pacer knows which background job used the volume when. It may be nil.
	Pacer *pacer.Pacer
	// Ask puts a question to a member and returns its answer.
	Ask func(ctx context.Context, id uint64, question []byte) ([]byte, error)
}

// Fellow is a member of the cluster.
type Fellow struct {
	ID     uint64
	Name   string
	Sluice bool // it is known to be one of this daemon: only these can be asked
}

// Settle says where the Tracer is at home. It may be called again.
func (t *Tracer) Settle(h Home) {
	if t != nil {
		t.home.Store(&h)
	}
}

// Mailbox returns the queue of requests that wait to be traced, for its metrics.
func (t *Tracer) Mailbox() mailbox.Metered { return t.in }

// SetSlow sets the time above which a request is slow; 0: none is.
func (t *Tracer) SetSlow(d time.Duration) { t.slow.Store(int64(max(d, 0))) }

// SetQueued sets the time in propose's queue above which a request is told of; 0: none is.
func (t *Tracer) SetQueued(d time.Duration) { t.queued.Store(int64(max(d, 0))) }

// SetSamples sets how many of a million requests are sampled, of those whose client has not decided it.
func (t *Tracer) SetSamples(million int) {
	share := float64(min(max(million, 0), 1_000_000)) / 1_000_000
	t.bound.Store(uint64(share * math.MaxInt64))
	if share == 1 {
		t.bound.Store(1 << 63)
	}
}

// SetSpansPerSecond sets what sampling at the head may cost; 0: nothing is sampled there.
func (t *Tracer) SetSpansPerSecond(n int) { t.head.perSecond.Store(int64(n)) }

// Settings are the ones in effect.
func (t *Tracer) Settings() (slow, queued time.Duration, samples, spans int) {
	share := float64(t.bound.Load()) / (1 << 63)
	return time.Duration(t.slow.Load()), time.Duration(t.queued.Load()), int(math.Round(share * 1_000_000)),
		int(t.head.perSecond.Load())
}

// Slow returns the records of the newest slow requests, at most 200, the newest first.
func (t *Tracer) Slow() []Record {
	if t == nil {
		return nil
	}
	return t.records.newest()
}

// Start decides at the head whether a request is sampled: as the client's traceparent says, if there is one, else by
// the ratio. The Context is valid when the request is sampled or the client has named a trace; a sampled one rides
// along in its entry, for the other members.
//
// Rule: contract/operations.md section 5: parent-based; a sampled parent is followed at any ratio.
func (t *Tracer) Start(traceparent string) Context {
	if t != nil && traceparent != "" {
		if parent, ok := ParseTraceparent(traceparent); ok {
			return t.Follow(parent)
		}
	}
	return t.Follow(Context{})
}

// Follow is Start for a traceparent that is already parsed. An invalid parent stands for none.
func (t *Tracer) Follow(parent Context) Context {
	if t == nil {
		return Context{}
	}
	if c := parent; c.Valid() {
		c.From, c.Span = c.Span, newSpan()
		if t.cfg.IgnoreParent {
			c.Sampled = binary.BigEndian.Uint64(c.Trace[8:])>>1 < t.bound.Load()
		}
		c.Sampled = c.Sampled && t.sample()
		return c
	}
	bound := t.bound.Load()
	if bound == 0 || t.cfg.Exporter == nil {
		return Context{}
	}
	low := rand.Uint64()
	if low>>1 >= bound || !t.sample() {
		return Context{}
	}
	c := newTrace(low)
	c.Sampled = true
	return c
}

// Step returns the context for a step of a long call: below the call's span if that is sampled, and otherwise in its
// place. A sampled step uses up the span budget but is not dropped for it, so that traces stay complete.
func (t *Tracer) Step(call Context) Context {
	if call.Sampled {
		t.head.take(Clock(), spansPerRequest)
		call.From = call.Span
	}
	if call.Valid() {
		call.Span = newSpan()
	}
	return call
}

// sample says whether one more request can be sampled. It is decided here, for all members, and not when its spans
// are made: there are no halves of traces.
func (t *Tracer) sample() bool {
	if t.cfg.Exporter == nil {
		return false
	}
	if !t.head.take(Clock(), spansPerRequest) {
		t.counters.dropped(dropBudget, 1)
		return false
	}
	return true
}

// Finish takes the trip of a request that has ended: it is told of when it was sampled, slow, failed or queued long.
// trip is copied, and may be used again.
func (t *Tracer) Finish(trip *Trip) {
	if t == nil {
		return
	}
	t.breakdown.offer(trip)
	why := t.why(trip)
	if why == keepNot {
		return
	}
	if why != keepSampled && !t.tail.take(Clock(), 1) {
		t.counters.dropped(dropRate, 1)
		if !trip.Context.Sampled {
			return
		}
		why = keepSampled
	}
	m := telling{why: why, due: trip.Ended + int64(settle), trip: *trip}
	if m.trip.Asker = nil; trip.Asker != nil && t.cfg.Exporter != nil {
		m.op = trip.Asker.Operation()
	}
	if trip.Phases != nil {
		m.trip.Phases = new(*trip.Phases)
	}
	t.send(m)
}

// why says for what reason a request is told of.
func (t *Tracer) why(trip *Trip) keep {
	if slow := t.slow.Load(); slow > 0 && !trip.Waits && trip.Ended-trip.Arrived > slow {
		return keepSlow
	}
	if t.cfg.Exporter == nil {
		return keepNot
	}
	if trip.failed() {
		return keepFailed
	}
	if long := t.queued.Load(); long > 0 && trip.Queued != 0 && trip.Taken-trip.Queued > long {
		return keepQueued
	}
	if trip.Context.Sampled {
		return keepSampled
	}
	return keepNot
}

// failed reports whether a request ended with a server error. A wait that reaches the client's deadline is none.
func (t *Trip) failed() bool {
	return serverFault(t.Code) && (!t.Waits || codes.Code(t.Code) != codes.DeadlineExceeded)
}

// serverFault says whether a gRPC status is not the client's own doing.
func serverFault(code uint32) bool {
	switch codes.Code(code) {
	case codes.Unknown, codes.DeadlineExceeded, codes.ResourceExhausted, codes.Aborted, codes.Internal, codes.Unavailable,
		codes.DataLoss:
		return true
	}
	return false
}

// Noticed says that this member's log has got an entry with the context of a sampled request. replicate calls it for
// entries that came from another member; those of this member's own requests are told of by Finish.
func (t *Tracer) Noticed(c Context, term, index uint64) {
	if t == nil || t.cfg.Exporter == nil || !c.Sampled {
		return
	}
	t.send(telling{
		why: keepNoticed, due: Clock() + int64(settle), trip: Trip{Context: c, Term: term, Index: index},
	})
}

func (t *Tracer) send(m telling) {
	if err := t.in.Sender(mailbox.Refuse).Send(context.Background(), m); errors.Is(err, mailbox.ErrFull) {
		t.counters.dropped(dropMailbox, 1)
	}
}

// Close begins the orderly end: what waits is told of at once, then Run ends.
func (t *Tracer) Close() {
	if t != nil && !t.closed.Swap(true) {
		close(t.hurry)
		t.in.Close()
	}
}
