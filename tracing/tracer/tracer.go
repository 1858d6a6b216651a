package tracer

import (
	"cmp"
	"context"
	"encoding/binary"
	"math"
	"math/rand/v2"
	goruntime "runtime"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"sluice/internal/calls"
	"sluice/internal/loads"
	"sluice/internal/pacer"
	"sluice/mailbox"
	"sluice/tracing"
	"sluice/tracing/internal/budget"
	"sluice/tracing/internal/sampling"
	"sluice/tracing/metrics"
)

const (
	// spansPerRequest is what a sampled request counts towards Config.Spans, however many spans it has.
	spansPerRequest = 20
	// tailPerSecond bounds the slow, queued and failed requests that are examined.
	tailPerSecond = 100
	// mailboxDefault is how many parts may arrive between two passes of the worker.
	mailboxDefault = 4096
	// By default, sampling stops while the export queue holds queueSeconds of the span rate, or queueSpansMin if that is
	// more.
	queueSeconds, queueSpansMin = 8, 8192
	queueBytesDefault           = 64 << 20
)

// Config is what a Tracer is made with. Zero values are not defaults unless said.
type Config struct {
	Name     string // of the member
	Address  string // of the server, as its spans name it: host and port of a client URL
	Port     int64
	Slow     time.Duration         // 0: no request is slow
	Queued   time.Duration         // in propose's queue, 0: none was queued long
	Samples  int                   // of a million requests whose client has not decided it
	Spans    int                   // a second, at most, of requests sampled at the head
	Mailbox  int                   // requests that may wait to be told of; 0: 4096
	Beat     time.Duration         // between a leader's heartbeats
	Exporter Exporter              // nil: there are records, but no spans
	Logger   *zap.Logger           // nil discards
	Metrics  *metrics.TraceMetrics // nil discards
	Clients  *loads.Tracker        // which the member's services feed; nil has no calls
	// IgnoreParent applies Samples to every request, whatever the client's traceparent says about sampling.
	IgnoreParent bool
	// Buffer, if set, receives the spans instead of Exporter.
	Buffer SpanBuffer
	// QueueSpans is the backlog of Buffer at which no more requests are sampled. 0 means eight seconds of Spans, and at
	// least 8192.
	QueueSpans int64
	// QueueBytes bounds the memory of the requests that wait for their timestamps or for export. 0 means 64 MiB.
	QueueBytes int64
}

// SpanBuffer queues spans for export. Unlike an Exporter it copies them, which spares the Tracer all allocations, and it
// leaves the limits to the Tracer. Its methods never wait, and are safe for concurrent use.
type SpanBuffer interface {
	// Write copies one member's part of a trace. own says that this member served the request.
	Write(spans []tracing.Span, own bool)
	// Flush starts the export of what has been written.
	Flush()
	// Backlog returns how much has been written and not yet exported or dropped.
	Backlog() (spans, bytes int64)
}

// Exporter takes spans. Any goroutine may call it; it never waits.
type Exporter interface {
	// Room says whether spans would be taken now: what nobody will take need not be made.
	Room() bool
	// Export takes spans, which belong to it from then on, or drops and counts them.
	Export(spans []tracing.Span)
}

// Tracer selects requests, makes a Record of the slow ones and, if it has an exporter, builds their spans. A nil Tracer
// does nothing. Start, Finish and Noticed never wait, and any goroutine may call them.
//
//   - Owns: the requests that wait for their timestamps; the newest records.
//   - Receives: finished trips, trace contexts from log entries, and queries from other members.
//   - Emits: records and their log lines, spans, and queries to other members.
//   - Invariants: every slow request is counted. Every selected request is counted once, as exported or as dropped.
//   - When full: sheds requests in the order of sampling.Priority.
type Tracer struct {
	cfg    Config     // fixed
	buffer SpanBuffer // nil if nothing is exported
	in     *mailbox.Mailbox[pendingPart]
	hurry  chan struct{} // closed by Close
	closed atomic.Bool
	home   atomic.Pointer[Home] // set by Settle

	counters  counters
	breakdown *breakdown

	// Settings that change while it runs.
	slow, queued atomic.Int64  // nanoseconds
	bound        atomic.Uint64 // of the upper 63 bits of a trace id: below it a request is sampled
	head         *sampling.Rate
	exporting    atomic.Bool

	budget       *budget.Budget // suspended while spans are exported
	skipped      skippedCalls
	outliers     *sampling.Outliers[request]
	offered      chan struct{}                      // capacity 1: the worker has something to do
	requests     sync.Pool                          // of *request
	pendingBytes atomic.Int64                       // charged for the parts that are not yet in buffer
	shedEntries  *[tracing.EntrySlots]atomic.Uint64 // indexes of dropped parts, which outliers can ask for again
	queries      *sampling.Rate
	records      records
	pulse        pulse
	stalls       stallMonitor
	starved      starvedPeers
	survey       survey
	calls        calls.Recorder
	idLabels     []uint64 // see slowLabel; owned by the lookup in flight
}

// NewTracer makes a Tracer. It knows no stage timestamps before Settle, and sends nothing before Run.
func NewTracer(cfg Config) *Tracer {
	cfg.Logger = cmp.Or(cfg.Logger, zap.NewNop())
	if cfg.Metrics == nil {
		cfg.Metrics = metrics.New(false).Trace
	}
	if cfg.Clients == nil {
		cfg.Clients = loads.NewTracker()
	}
	if cfg.Mailbox <= 0 {
		cfg.Mailbox = mailboxDefault
	}
	if cfg.QueueBytes <= 0 {
		cfg.QueueBytes = queueBytesDefault
	}
	now := tracing.Clock()
	t := &Tracer{
		cfg: cfg, buffer: cfg.Buffer, counters: newCounters(cfg.Metrics), hurry: make(chan struct{}),
		in:   mailbox.New[pendingPart](mailbox.Config{Name: "tracer", Capacity: cfg.Mailbox}),
		head: sampling.NewRate(int64(cfg.Spans), now), queries: sampling.NewRate(queriesPerSecond, now),
		outliers: sampling.NewOutliers[request](tailPerSecond, now), offered: make(chan struct{}, 1),
		requests: sync.Pool{New: func() any { return new(request) }},
		records:  records{log: cfg.Logger, lines: sampling.NewRate(recordLinesPerSecond, now)},
		survey:   survey{spared: map[uint64]int64{}},
	}
	if cfg.Buffer == nil && cfg.Exporter != nil {
		t.buffer = exporterBuffer{cfg.Exporter, cfg.Metrics}
	}
	t.budget = budget.New(float64(goruntime.GOMAXPROCS(0)), now)
	t.stalls.budget = t.budget
	t.SetExporting(t.buffer != nil)
	t.breakdown = newBreakdown(cfg.Metrics, &t.home)
	t.SetSlow(cfg.Slow)
	t.SetQueued(cfg.Queued)
	t.SetSamples(cfg.Samples)
	return t
}

// Home is the member that a Tracer belongs to. Any goroutine may call its functions, which do not wait, but for Ask.
type Home struct {
	ID      uint64
	Trails  *tracing.Trails
	Leader  func() uint64   // 0 for none
	Members func() []Fellow // this one among them
	// Pacer knows which background job used the volume when. It may be nil.
	Pacer *pacer.Pacer
	// Ask puts a question to a member and returns its answer.
	Ask func(ctx context.Context, id uint64, question []byte) ([]byte, error)

	gates    []*gateLog // added by GateObserver
	database *gateLog   // likewise: gates.SealedBuffers, which verdicts need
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
		if h.Trails == nil {
			h.Trails = &tracing.Trails{}
		}
		t.home.Store(&h)
	}
}

// Mailbox returns the queue of requests that wait to be traced, for its metrics.
func (t *Tracer) Mailbox() mailbox.Metered { return t.in }

// SetExporting stops or resumes the export of spans. It needs a Config.Buffer or a Config.Exporter. Traces that have
// not been built when the export stops are discarded.
func (t *Tracer) SetExporting(on bool) {
	if on && t.shedEntries == nil {
		t.shedEntries = new([tracing.EntrySlots]atomic.Uint64) // read only after exporting is seen to be true
	}
	t.budget.Suspend(on)
	t.exporting.Store(on)
	t.wake()
}

// wake ends the worker's sleep.
func (t *Tracer) wake() {
	select {
	case t.offered <- struct{}{}:
	default:
	}
}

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
func (t *Tracer) SetSpansPerSecond(n int) { t.head.PerSecond.Store(int64(n)) }

// Settings are the ones in effect.
func (t *Tracer) Settings() (slow, queued time.Duration, samples, spans int) {
	share := float64(t.bound.Load()) / (1 << 63)
	return time.Duration(t.slow.Load()), time.Duration(t.queued.Load()), int(math.Round(share * 1_000_000)),
		int(t.head.PerSecond.Load())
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
func (t *Tracer) Start(traceparent string) tracing.Context {
	if t != nil && traceparent != "" {
		if parent, ok := tracing.ParseTraceparent(traceparent); ok {
			return t.Follow(parent)
		}
	}
	return t.Follow(tracing.Context{})
}

// Follow is Start for a traceparent that is already parsed. An invalid parent stands for none.
func (t *Tracer) Follow(parent tracing.Context) tracing.Context {
	if t == nil {
		return tracing.Context{}
	}
	bound := t.bound.Load()
	if c := parent; c.Valid() {
		c.From, c.Span, c.Shed = c.Span, tracing.NewSpan(), dropNone
		priority := sampling.Requested
		if t.cfg.IgnoreParent {
			c.Sampled, priority = binary.BigEndian.Uint64(c.Trace[8:])>>1 < bound, sampling.Ratio
		}
		if c.Sampled = c.Sampled && t.exporting.Load(); c.Sampled {
			c.Shed = t.limitReached(priority)
			c.Sampled = c.Shed == dropNone
		}
		return c
	}
	if bound == 0 || !t.exporting.Load() {
		return tracing.Context{}
	}
	low := rand.Uint64()
	if low>>1 >= bound {
		return tracing.Context{}
	}
	if limit := t.limitReached(sampling.Ratio); limit != dropNone {
		return tracing.Context{Shed: limit}
	}
	c := tracing.NewTrace(low)
	c.Sampled = true
	return c
}

// limitReached returns the limit that keeps a new request from being sampled, if any. Shedding it here decides for all
// members, so that its trace is whole or absent.
func (t *Tracer) limitReached(priority sampling.Priority) drop {
	switch {
	case !t.admits(priority, &tracing.Context{}):
		return dropQueue
	case priority == sampling.Ratio && t.head.Take(tracing.Clock(), spansPerRequest),
		priority == sampling.Requested && t.head.Borrow(tracing.Clock(), spansPerRequest):
		return dropNone
	}
	return dropBudget
}

// MemoryBytes returns the memory of the requests and spans that wait for export, and of the member's ring buffers.
func (t *Tracer) MemoryBytes() (bytes int64) {
	if t.buffer != nil {
		_, bytes = t.buffer.Backlog()
	}
	if home := t.home.Load(); home != nil {
		bytes += home.Trails.Bytes()
	}
	return bytes + t.pendingBytes.Load()
}

// Step returns the context for a step of a long call: below the call's span if that is sampled, and otherwise in its
// place. A sampled step uses up the span budget but is not dropped for it, so that traces stay complete.
func (t *Tracer) Step(call tracing.Context) tracing.Context {
	if call.Sampled {
		t.head.Take(tracing.Clock(), spansPerRequest)
		call.From = call.Span
	}
	if call.Shed = dropNone; call.Valid() {
		call.Span = tracing.NewSpan()
	}
	return call
}

// Close begins the orderly end: what waits is told of at once, then Run ends.
func (t *Tracer) Close() {
	if t != nil && !t.closed.Swap(true) {
		close(t.hurry)
		t.in.Close()
	}
}
