package tracer

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"

	"sluice/mailbox"
	"sluice/tracing"
	"sluice/tracing/internal/sampling"
	"sluice/tracing/metrics"
)

// This file decides which requests enter the tracer. It runs on the callers' goroutines, and never waits.

// A part is charged for the size of its encoded spans, which exceeds that of its timestamps.
const ownPartBytes, peerPartBytes = 2304, 1408

// pendingPart is this member's part of a trace, while it waits for its timestamps.
type pendingPart struct {
	context     tracing.Context
	why         keep
	term, index uint64   // of its entry, if it has one
	revision    int64    // 0 unless the serving member has named it
	since       int64    // when the request ended, or this member heard of it
	bytes       int64    // its share of Tracer.pendingBytes
	request     *request // nil if another member served the request
	quorum      *subject // the question who completed its quorum, if the leader was asked
}

// request is a finished request that this member served.
type request struct {
	trip    tracing.Trip
	op      tracing.Operation
	why     keep
	outlier bool // it was selected as slow, queued or failed
	export  bool // otherwise it gets only a verdict

	represents callSum // the skipped calls that share its verdict in the record

	// Set by the lookup on the other members.
	lookedUp     bool
	leader       uint64
	round        tracing.Stamp // the leader's stamp of its read round
	missing      []uint64      // members that will not export their part
	blame, where string
	cause        string
}

// Finish takes the trip of a request that has ended. The request is traced if it was sampled, or if it is selected
// among the slow, queued and failed ones. trip is copied, and may be used again.
func (t *Tracer) Finish(trip *tracing.Trip) {
	if t == nil {
		return
	}
	if local := t.home.Load(); trip.Index == 0 && trip.Proposal != 0 && local != nil {
		trip = new(*trip)
		local.Trails.Locate(trip)
	}
	t.Count(trip)
	t.breakdown.offer(trip)
	t.survey.offer(trip, t.cfg.Clients)
	why := t.why(trip)
	if why == keepNot {
		t.countShed(&trip.Context)
		return
	}
	r := t.requests.Get().(*request)
	r.trip, r.why = *trip, why
	r.trip.Asker = nil
	if trip.Asker != nil && t.exporting.Load() {
		r.op = trip.Asker.Operation()
	}
	if trip.Phases != nil {
		r.trip.Phases = new(*trip.Phases)
	}
	if why != keepSampled {
		now := tracing.Clock()
		r = t.outliers.Offer(r, r.failed(), t.rank(trip, now), now)
		t.wake()
	}
	if r == nil {
		return
	}
	if p, ok := t.admitOrdinary(r); ok {
		t.enqueue(p)
	}
}

// why returns the reason to trace a request.
func (t *Tracer) why(trip *tracing.Trip) keep {
	slow, queued := t.slow.Load(), t.queued.Load()
	switch {
	case slow > 0 && !trip.Waits && trip.Ended-trip.Arrived > slow:
		return keepSlow
	case !t.exporting.Load():
		return keepNot
	case trip.Failed():
		return keepFailed
	case queued > 0 && trip.Queued != 0 && trip.Taken != 0 && trip.Taken-trip.Queued > queued:
		return keepQueued
	case trip.Context.Sampled:
		return keepSampled
	}
	return keepNot
}

// failed includes the cancellation of a slow request, which is how a client's timeout usually arrives.
func (r *request) failed() bool {
	return r.trip.Failed() || r.why == keepSlow && codes.Code(r.trip.Code) == codes.Canceled
}

// countShed counts a request that a limit kept from being sampled. That waits until the request has ended, because it
// may still be exported as an outlier.
func (t *Tracer) countShed(c *tracing.Context) {
	if c.Shed != dropNone {
		t.counters.droppedPart(c.Shed, true)
	}
}

// admitOrdinary handles a request that was not selected as an outlier. It is traced only if it was sampled.
func (t *Tracer) admitOrdinary(r *request) (_ pendingPart, ok bool) {
	if r.why == keepSlow {
		t.counters.unexamined(time.Duration(r.trip.Ended - r.trip.Arrived))
		if t.budget.Applies() {
			t.skipped.add(r)
		}
	}
	switch c := &r.trip.Context; {
	case c.Shed != dropNone:
		t.countShed(c)
	case !c.Sampled || !t.exporting.Load():
		t.counters.droppedPart(dropRate, t.exporting.Load())
	case t.admits(sampling.Started, c):
		r.export = true
		return t.partOf(r), true
	default:
		t.counters.droppedPart(dropQueue, true)
	}
	t.recycle(r)
	return pendingPart{}, false
}

// partOf charges a request to the queue.
func (t *Tracer) partOf(r *request) pendingPart {
	trip := &r.trip
	p := pendingPart{
		context: trip.Context, why: r.why, term: trip.Term, index: trip.Index, since: trip.Ended, request: r,
		bytes: ownPartBytes + int64(len(trip.State)+len(trip.User)+len(trip.Error)),
	}
	p.bytes += spansPerRequest * int64(min(len(trip.State), traceStateBytesMax))
	if trip.Code == 0 && !trip.Context.Sampled {
		p.revision = trip.Revision
	}
	for i := range r.op.Attrs {
		p.bytes += int64(len(r.op.Attrs[i].Text))
	}
	t.pendingBytes.Add(p.bytes)
	return p
}

// Noticed says that an entry of another member's sampled request has entered this member's log.
func (t *Tracer) Noticed(c tracing.Context, term, index uint64) {
	if t != nil && t.exporting.Load() && c.Sampled {
		if !t.admitEntry(pendingPart{context: c, why: keepNoticed, term: term, index: index}, sampling.Started) {
			t.shedEntries[index%tracing.EntrySlots].Store(index)
		}
	}
}

// admitEntry queues this member's part of another member's write, and reports whether there was room.
func (t *Tracer) admitEntry(p pendingPart, priority sampling.Priority) bool {
	if !t.admits(priority, &p.context) {
		t.counters.droppedPart(dropQueue, false)
		return false
	}
	p.since, p.bytes = tracing.Clock(), peerPartBytes
	t.pendingBytes.Add(p.bytes)
	return t.enqueue(p)
}

// enqueue leaves a part for the worker's next pass.
func (t *Tracer) enqueue(p pendingPart) bool {
	err := t.in.Sender(mailbox.Refuse).Leave(context.Background(), p)
	if err != nil {
		t.counters.droppedPart(dropMailbox, p.request != nil)
		t.release(&p)
	}
	return err == nil
}

func (t *Tracer) release(p *pendingPart) {
	t.pendingBytes.Add(-p.bytes)
	if p.request != nil {
		t.recycle(p.request)
	}
}

func (t *Tracer) recycle(r *request) {
	*r = request{}
	t.requests.Put(r)
}

// admits reports whether the queue has room for a trace of this priority. The limit in spans only stops sampling, so
// that the traces which have begun stay whole.
func (t *Tracer) admits(priority sampling.Priority, c *tracing.Context) bool {
	if t.cfg.Buffer == nil && priority >= sampling.Started && !t.cfg.Exporter.Room() {
		return false
	}
	spans, bytes := t.buffer.Backlog()
	used := float64(bytes+t.pendingBytes.Load()) / float64(t.cfg.QueueBytes)
	if priority < sampling.Started {
		spansMax := t.cfg.QueueSpans
		if spansMax == 0 {
			spansMax = max(queueSpansMin, queueSeconds*min(t.head.PerSecond.Load(), t.cfg.QueueBytes))
		}
		used = max(used, 0.6*float64(spans)/float64(spansMax))
	}
	return priority.Admits(used, &c.Trace)
}

// exporterBuffer adapts an Exporter, which keeps the spans that it is given. A request counts as exported once the
// Exporter has it.
type exporterBuffer struct {
	Exporter
	metrics *metrics.TraceMetrics
}

func (exporterBuffer) Flush()                        {}
func (exporterBuffer) Backlog() (spans, bytes int64) { return 0, 0 }

func (e exporterBuffer) Write(spans []tracing.Span, own bool) {
	if own && e.metrics.Requests != nil {
		e.metrics.Requests.WithLabelValues(metrics.TraceExported).Inc()
	}
	spans = slices.Clone(spans)
	for i := range spans {
		s := &spans[i]
		s.Attrs, s.Events = slices.Clone(s.Attrs), slices.Clone(s.Events)
		if s.Link != nil {
			s.Link = new(*s.Link)
		}
	}
	e.Export(spans)
}
