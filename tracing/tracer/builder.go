package tracer

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice/tracing"
)

// Attributes that mark an incomplete trace.
const (
	attrUnfinished = "sluice.unfinished" // the span was cut short by the end of the request or by the export
	attrMissing    = "sluice.missing"    // the members whose spans may be absent
)

// spanGap ends every span below the call a little early. Jaeger's critical path skips a span that ends in the
// microsecond in which the next one starts.
const spanGap = int64(time.Microsecond)

// spanBuilder turns timestamps into spans, for one part of a trace at a time. It reuses its memory for the next part.
type spanBuilder struct {
	// Set by refresh.
	t         *Tracer
	local     *Home
	members   []Fellow
	now, wall int64
	acked     []uint64 // for each member, the newest index that it has acknowledged; read on demand
	histories []gateHistory

	// story holds for all entries of a term from first to last, because they shared every batch.
	story             Story
	term, first, last uint64
	flushes           flushes

	// Of the current part.
	context tracing.Context
	ids     tracing.Digest // the common beginning of its span IDs
	spans   []tracing.Span
	attrs   []tracing.Attr // the spans' attributes are slices of this
	events  [2]tracing.Event
	pieces  []piece
}

// refresh reads the clock and the membership, and forgets cached timestamps.
func (b *spanBuilder) refresh(t *Tracer, local *Home) {
	b.t, b.local, b.members, b.now, b.wall = t, local, local.Members(), tracing.Clock(), tracing.WallOffset()
	b.acked, b.first, b.last = nil, 1, 0
	b.refreshGates()
	local.Trails.Entries.KeepOnly(func(id uint64) bool {
		return slices.ContainsFunc(b.members, func(m Fellow) bool { return m.ID == id })
	})
}

// begin starts a part whose spans belong below c.
func (b *spanBuilder) begin(c tracing.Context) {
	b.context, b.ids = c, c.Digest(b.local.ID)
	b.spans, b.attrs, b.pieces = b.spans[:0], b.attrs[:0], b.pieces[:0]
}

// add appends a span and returns its ID. n tells spans of the same name apart.
func (b *spanBuilder) add(parent [8]byte, name string, n int, from, to int64) [8]byte {
	b.spans = append(b.spans, tracing.Span{})
	s := b.newest()
	s.Trace, s.ID, s.Parent, s.Name = b.context.Trace, b.ids.Span(name, n), parent, name
	s.Start, s.End = from+b.wall, max(from, to-spanGap)+b.wall
	return s.ID
}

func (b *spanBuilder) newest() *tracing.Span { return &b.spans[len(b.spans)-1] }

// attr adds an attribute to the newest span.
func (b *spanBuilder) attr(a tracing.Attr) {
	s := b.newest()
	n := len(b.attrs)
	b.attrs = slices.Grow(b.attrs, 1)[:n+1]
	if b.attrs[n] != a { // the previous part often had the same, and a write costs more during a garbage collection
		b.attrs[n] = a
	}
	s.Attrs = b.attrs[n-len(s.Attrs):]
}

// text adds an attribute unless it is empty.
func (b *spanBuilder) text(key, value string) {
	if value != "" {
		b.attr(tracing.Attr{Key: key, Text: value})
	}
}

// number adds an attribute unless it is zero.
func (b *spanBuilder) number(key string, value int64) {
	if value != 0 {
		b.attr(tracing.Attr{Key: key, Number: value})
	}
}

// markUnfinished marks the newest span if the condition holds.
func (b *spanBuilder) markUnfinished(unfinished bool) {
	if unfinished {
		b.attr(tracing.Attr{Key: attrUnfinished, Number: 1, Form: tracing.Truth})
	}
}

// markMissing names members on the newest span.
func (b *spanBuilder) markMissing(ids []uint64) {
	var names []string
	for _, id := range ids {
		names = append(names, b.t.name(b.local, b.members, id))
	}
	b.text(attrMissing, strings.Join(names, ","))
}

// batch adds the attributes of a stamp.
func (b *spanBuilder) batch(st *tracing.Stamp) {
	b.number("mailbox.depth", int64(st.Depth))
	b.number("batch.size", int64(st.Count))
	b.number("batch.bytes", st.Bytes)
	b.number("raft.term", int64(st.Term))
	b.number("raft.last_index", int64(st.Last))
	if st.Peer != 0 {
		b.text("peer", b.t.name(b.local, b.members, st.Peer))
	}
}

// storyOf returns the timestamps of an entry. The result is valid until the next call.
func (b *spanBuilder) storyOf(term, index uint64) *Story {
	s := &b.story
	if term == b.term && b.first <= index && index <= b.last {
		return s
	}
	*s = entryOf(b.local.Trails, term, index)
	extend(b.local.Trails, s, index, tracing.Clock())
	b.term, b.first, b.last = term, 0, math.MaxUint64
	for _, st := range [...]*tracing.Stamp{&s.Append, &s.Persist, &s.Commit, &s.Apply} {
		b.first, b.last = max(b.first, st.First), min(b.last, st.Last)
	}
	return s
}

// revisionOf returns the revision that an applied entry created, or 0.
func (b *spanBuilder) revisionOf(p *pendingPart) int64 {
	if p.revision == 0 {
		p.revision = b.local.Trails.Revisions.Find(p.index)
	}
	return p.revision
}

// untraced returns the members that may never trace an entry: etcd members and, as far as its leader knows, those that
// have not received it.
func (b *spanBuilder) untraced(index uint64, leads bool) (ids []uint64) {
	if leads && b.acked == nil {
		b.acked = make([]uint64, len(b.members))
		unknown := len(b.members) - 1
		b.local.Trails.Ack.Backward(func(st *tracing.Stamp) bool {
			i := slices.IndexFunc(b.members, func(m Fellow) bool { return m.ID == st.Peer })
			if i >= 0 && b.acked[i] == 0 {
				b.acked[i] = st.Last
				unknown--
			}
			return unknown > 0
		})
	}
	for i, m := range b.members {
		lacks := leads && (b.acked[i] < index || index <= b.local.Trails.Entries.SkippedBy(m.ID))
		if m.ID != b.local.ID && (lacks || !m.Sluice) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// name returns a member's name, its ID if it has none, or "" for the ID 0.
func (t *Tracer) name(local *Home, members []Fellow, id uint64) string {
	switch id {
	case 0:
		return ""
	case local.ID:
		return t.cfg.Name
	}
	for _, m := range members {
		if m.ID == id && m.Name != "" {
			return m.Name
		}
	}
	return strconv.FormatUint(id, 16)
}
