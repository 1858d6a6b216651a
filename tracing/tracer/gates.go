package tracer

import (
	"math"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"sluice/internal/gates"
	"sluice/tracing"
)

// This file traces the waits at gates. Outside the stages, a request records its own waits. The stages work on batches,
// so their gates keep the intervals in which they were closed, and a request gets a span for each overlap.

const (
	gateWaitMin      = tracing.GateWaitMin // a shorter wait gets no span
	gateIntervalsMax = 4096                // that a gate keeps
	gateSpansMax     = 8                   // of one gate within one span
)

type gateInterval struct{ from, to int64 }

// cutWaits cuts the waits that are steps out of the pieces that contain them.
func (c *course) cutWaits(trip *tracing.Trip) {
	for w := trip.Gates; w != nil; w = w.Earlier {
		i := slices.IndexFunc(c.pieces, func(p piece) bool { return p.from <= w.From && w.To <= p.to })
		if i < 0 || !gates.Table[w.Gate].Step {
			continue
		}
		before, after := c.pieces[i], c.pieces[i]
		before.to, after.from = w.From, w.To
		if after.name == partReceive && after.to == c.end && after.to-after.from < w.To-w.From {
			after.name = partReply // the request failed at the gate
		}
		c.pieces = slices.Replace(c.pieces, i, i+1, before, piece{name: w.Gate, from: w.From, to: w.To, gate: true}, after)
		c.pieces = slices.DeleteFunc(c.pieces, func(p piece) bool { return p.from == p.to })
	}
}

// gateHistory is when a gate was closed. A copy stays valid, because intervals are never overwritten.
type gateHistory struct {
	name    string
	within  []string
	past    []gateInterval
	current gateInterval // zero while the gate is open
}

type gateLog struct {
	mu      sync.Mutex // guards history: the gate writes it, and span builders copy it
	history gateHistory
}

// GateObserver returns the observer that gives a stage's gate its spans and verdicts, or nil if it needs none. Call it
// before passing local to Settle.
func (t *Tracer) GateObserver(local *Home, gate string) func(closed bool) {
	within := gates.Table[gate].Within
	if t == nil || t.buffer == nil && gate != gates.SealedBuffers || within == nil {
		return nil
	}
	l := &gateLog{history: gateHistory{name: gate, within: within}}
	local.gates = append(local.gates, l)
	if gate == gates.SealedBuffers {
		local.database = l
		return func(closed bool) { l.record(closed, tracing.Clock()) }
	}
	var recorded atomic.Bool // the latest closing, whose end must then be recorded too
	return func(closed bool) {
		if closed {
			recorded.Store(t.exporting.Load())
		}
		if recorded.Load() {
			l.record(closed, tracing.Clock())
		}
	}
}

func (l *gateLog) record(closed bool, now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := &l.history
	if closed {
		h.current = gateInterval{now, math.MaxInt64}
		return
	}
	if h.current.to != 0 && now-h.current.from >= gateWaitMin {
		if len(h.past) == gateIntervalsMax {
			h.past = slices.Clone(h.past[gateIntervalsMax/4:])
		}
		h.past = append(h.past, gateInterval{h.current.from, now})
	}
	h.current = gateInterval{}
}

// since returns the intervals that ended after a time, or last. l may be nil.
func (l *gateLog) since(from int64) []gateInterval {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	h := &l.history
	first := sort.Search(len(h.past), func(i int) bool { return h.past[i].to > from })
	return append(slices.Clone(h.past[first:]), h.current)
}

// refreshGates copies the histories of the gates that have been closed.
func (b *spanBuilder) refreshGates() {
	b.histories = b.histories[:0]
	for _, l := range b.local.gates {
		l.mu.Lock()
		if h := l.history; len(h.past) > 0 || h.current.to != 0 {
			b.histories = append(b.histories, h)
		}
		l.mu.Unlock()
	}
}

// gates adds a child to the part's spans for each wait within them. own is nil for another member's request.
func (b *spanBuilder) gates(own *tracing.GateWait) {
	for w := own; w != nil; w = w.Earlier {
		b.gate(&gateHistory{name: w.Gate, within: gates.Table[w.Gate].Within, current: gateInterval{w.From, w.To}})
	}
	for i := range b.histories {
		b.gate(&b.histories[i])
	}
}

func (b *spanBuilder) gate(h *gateHistory) {
	last := h.current
	if last.to == 0 && len(h.past) > 0 {
		last = h.past[len(h.past)-1]
	}
	for i := range b.spans {
		s := &b.spans[i]
		parent, from, to := s.ID, s.Start-b.wall, s.End-b.wall+spanGap
		if min(to, last.to)-from < gateWaitMin || !slices.Contains(h.within, s.Name) {
			continue
		}
		// A sibling of the same duration would take the critical path away from the sync of an earlier batch.
		for j := i + 1; j < len(b.spans); j++ {
			if sync := &b.spans[j]; sync.Name == partFsync && sync.Parent == parent {
				id, start, end := sync.ID, sync.Start-b.wall, sync.End-b.wall+spanGap
				b.gateSpans(h, parent, from, start)
				first := len(b.spans)
				b.gateSpans(h, id, start, end)
				// During a sync, these two are only symptoms. A link to the parent keeps them off the critical path.
				for k := first; k < len(b.spans) && (h.name == "mailbox-persist" || h.name == "raft-unsynced-bytes"); k++ {
					b.spans[k].Link = &tracing.Context{Trace: b.context.Trace, Span: id}
				}
				from = end
			}
		}
		b.gateSpans(h, parent, from, to)
	}
}

// gateSpans adds a span for each interval between two times in which a gate was closed.
func (b *spanBuilder) gateSpans(h *gateHistory, parent [8]byte, from, to int64) {
	overlap := func(closed gateInterval) {
		start, end := max(from, closed.from), min(to, closed.to)
		if closed.to != 0 && start < end && end-start >= gateWaitMin && len(b.spans) <= math.MaxUint8 {
			b.add(parent, h.name, len(b.spans), start, end) // an ID uses one byte of the number
		}
	}
	first := sort.Search(len(h.past), func(j int) bool { return h.past[j].to > from })
	for _, closed := range h.past[first:min(first+gateSpansMax, len(h.past))] {
		overlap(closed)
	}
	overlap(h.current)
}
