package export

import (
	"context"
	"sync"
	"sync/atomic"

	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"go.uber.org/zap"

	"sluice/mailbox"
	"sluice/tracing"
	"sluice/tracing/metrics"
)

// batchesMax is the capacity of the mailbox. The writers' limits are reached long before it.
const batchesMax = 8192

// sparesMax is how many empty batches keep their buffers. A sync.Pool would lose them between two exports, because a
// busy member collects garbage more often than it exports.
const sparesMax = 3

// Config describes a Queue.
type Config struct {
	Resource map[string]string // attributes
	Version  string            // of Sluice
	// Upload sends one export, with its retries. It must not keep the message.
	Upload      func(context.Context, []*tracepb.ResourceSpans) Result
	InFlightMax int // concurrent calls of Upload
	Logger      *zap.Logger
	Metrics     *metrics.TraceMetrics
}

// Queue implements tracing.SpanBuffer. It is safe for concurrent use.
type Queue struct {
	cfg      Config
	envelope envelope
	batches  *mailbox.Mailbox[*batch]
	spares   chan *batch
	closing  chan struct{} // closed by Close

	spans, bytes atomic.Int64 // queued or in flight

	mu      sync.Mutex // guards the fields below, and the content of open
	encoder encoder
	open    *batch // the newest batch while it accepts spans, or nil
}

// New returns an empty Queue.
func New(cfg Config) *Queue {
	q := &Queue{
		cfg: cfg, envelope: newEnvelope(cfg.Resource, cfg.Version), closing: make(chan struct{}),
		batches: mailbox.New[*batch](mailbox.Config{Name: "exporter", Capacity: batchesMax}),
		spares:  make(chan *batch, sparesMax),
	}
	q.batches.SetBatchMax(1)
	return q
}

// Mailbox returns the queue of batches, for its metrics.
func (q *Queue) Mailbox() mailbox.Metered { return q.batches }

// Backlog returns how much is queued or in flight.
func (q *Queue) Backlog() (spans, bytes int64) { return q.spans.Load(), q.bytes.Load() }

// Write encodes one member's part of a trace.
func (q *Queue) Write(spans []tracing.Span, own bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.open == nil {
		select {
		case q.open = <-q.spares:
		default:
			q.open = new(batch)
		}
	}
	q.account(len(spans), q.open.add(&q.encoder, spans, own))
	if q.open.bytes >= batchBytesMax {
		q.enqueue()
		q.open = nil
	}
}

// Flush offers the open batch to the senders.
func (q *Queue) Flush() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.enqueue()
}

// Close makes Run return once the queue is empty. Call it once.
func (q *Queue) Close() {
	q.Flush()
	q.batches.Close()
	close(q.closing)
}

// enqueue puts the open batch into the mailbox. mu is held.
func (q *Queue) enqueue() {
	b := q.open
	if b == nil || b.queued {
		return
	}
	b.queued = true
	if q.batches.Sender(mailbox.Refuse).TrySend(b) != nil {
		q.open = nil
		q.release(b, b.spans)
	}
}

// take closes and returns the oldest batch. It returns nil if there is none.
func (q *Queue) take() (*batch, error) {
	taken, err := q.batches.Receiver().TryReceive(nil)
	if len(taken) == 0 {
		return nil, err
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.open == taken[0] {
		q.open = nil
	}
	return taken[0], nil
}

// release counts the outcome of a batch and recycles it. A collector does not say which spans it has rejected, so the
// same share of the requests counts as lost.
func (q *Queue) release(b *batch, spansLost int) {
	m := q.cfg.Metrics
	lost := func(n int) int { return (n*spansLost + b.spans - 1) / max(b.spans, 1) }
	if m.Requests != nil { // a program may supply only the counters of spans
		m.Requests.WithLabelValues(metrics.TraceExported).Add(float64(b.requests - lost(b.requests)))
		m.Requests.WithLabelValues(metrics.TraceCollector).Add(float64(lost(b.requests)))
		m.Dropped.WithLabelValues(metrics.TraceCollector).Add(float64(lost(b.parts)))
	}
	m.SpansExported.Add(float64(b.spans - spansLost))
	m.SpansDropped.Add(float64(spansLost))
	q.account(-b.spans, -b.bytes)
	b.reset()
	select {
	case q.spares <- b:
	default:
	}
}

func (q *Queue) account(spans, bytes int) {
	q.spans.Add(int64(spans))
	q.bytes.Add(int64(bytes))
	q.cfg.Metrics.QueueSpans.Add(float64(spans))
}
