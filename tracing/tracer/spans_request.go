package tracer

import (
	"cmp"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"

	"sluice/tracing"
)

// This file builds the spans of a request on the member that served it.
//
// Their shape follows Jaeger's critical path. Within a span, that takes the child that ends last, then the last one
// that ends before this one starts, and so on. Children are cut to their parent's duration. So the stages are
// consecutive siblings, and whatever can outlast the response is a child of a span that cannot. The root has no link,
// because Jaeger would take that for its parent.

// request builds the serving member's part.
func (b *spanBuilder) request(p *pendingPart, story *Story) {
	r := p.request
	trip := &r.trip
	b.begin(trip.Context)
	b.pieces = appendWay(b.pieces, trip, story)
	b.call(r)
	parent := b.operation(r)
	first := len(b.spans)
	b.stages(parent, story)
	if trip.Asked != 0 {
		b.round(r, b.find(partBarrier, first, parent))
	}
	if trip.Lease != 0 {
		if st, ok := b.local.Trails.Expire.Find(uint64(trip.Lease)); ok {
			b.add(parent, spanExpire, 0, st.In, st.Out)
			b.number("lease", trip.Lease)
		}
	}
	if trip.Handed != 0 && len(b.members) > 1 {
		b.replication(parent, trip, story, b.completedQuorum(p, story))
	}
	if trip.Index != 0 && story.Apply.Out != 0 && !story.unfinished {
		apply := b.find(partApply, first, b.newest().ID)
		b.watch(apply, p, story)
		b.flush(apply, trip.Index)
	}
	b.lateSync(b.find(partReplicate, first, parent), story)
	b.gates(trip.Gates)
	if state := validTraceState(trip.State); state != "" {
		for i := range b.spans {
			if s := &b.spans[i]; s.Trace == b.context.Trace {
				s.State = state
			}
		}
	}
}

// find returns the ID of the last span with this name from position first on, or else fallback.
func (b *spanBuilder) find(name string, first int, fallback [8]byte) [8]byte {
	for i := len(b.spans) - 1; i >= first; i-- {
		if b.spans[i].Name == name {
			return b.spans[i].ID
		}
	}
	return fallback
}

// call adds the root span.
func (b *spanBuilder) call(r *request) {
	trip, cfg := &r.trip, &b.t.cfg
	method, isRPC := strings.CutPrefix(trip.Method, "/")
	b.add(b.context.From, "", 0, trip.Arrived, trip.Ended+spanGap)
	s := b.newest()
	s.ID, s.Name = b.context.Span, method
	if r.failed() {
		s.Failed = cmp.Or(trip.Error, codeName(trip.Code))
	}
	if trip.Step {
		s.End = max(s.Start, s.End-spanGap)
	} else if isRPC {
		s.Scope = tracing.ScopeCalls
		b.text("rpc.system.name", "grpc")
		b.text("rpc.method", method)
		b.attr(tracing.Attr{Key: "server.address", Text: cfg.Address})
		b.attr(tracing.Attr{Key: "server.port", Number: cfg.Port})
		b.text("rpc.response.status_code", codeName(trip.Code))
	}
	b.text("member", cfg.Name)
	b.verdict(r)
	b.client(trip.Client)
	b.text("user", trip.User)
	b.number("raft.term", int64(trip.Term))
	b.number("raft.index", int64(trip.Index))
	b.number("raft.read_index", int64(trip.ReadIndex))
	b.number("raft.gap", int64(trip.Gap))
	b.number("mvcc.revision", trip.Revision)
	b.number("bytes", trip.Bytes)
	b.markMissing(r.missing)
}

func (b *spanBuilder) verdict(r *request) {
	b.text("sluice.kept", r.why.String())
	b.text("sluice.blame", r.blame)
	b.text("sluice.where", r.where)
	b.text("sluice.cause", r.cause)
}

func (b *spanBuilder) client(address string) {
	host, digits, _ := net.SplitHostPort(address)
	port, err := strconv.Atoi(digits)
	if err != nil { // a unix socket
		host = address
	}
	b.text("client.address", host)
	b.number("client.port", int64(port))
}

// operation adds the span with etcd's name and attributes, and returns the parent of the stages. A step of a long call
// has only one span, which gets that name.
func (b *spanBuilder) operation(r *request) [8]byte {
	trip := &r.trip
	if r.op.Name == "" {
		return b.context.Span
	}
	if !trip.Step {
		b.add(b.context.Span, r.op.Name, 0, trip.Arrived, trip.Ended)
		if r.why != keepSampled { // a search in Jaeger matches the name and tags of one span
			b.verdict(r)
		}
	}
	for _, a := range r.op.Attrs {
		b.attr(a)
	}
	s := b.newest()
	s.Name, s.Events = r.op.Name, b.events[:0]
	if !trip.Waits {
		s.Scope = tracing.ScopeEtcd
	}
	if trip.Handed != 0 {
		s.Events = append(s.Events, tracing.Event{At: trip.Handed + b.wall, Name: "Send raft proposal"})
	}
	if trip.Done != 0 {
		s.Events = append(s.Events, tracing.Event{At: trip.Done + b.wall, Name: "Receive raft result"})
	}
	return s.ID
}

// replication adds the parent of the other members' parts. It runs beside this member's stages, from the proposal to
// the commit. It is on the critical path only if the request waited for another member to complete the quorum, and
// had not lost most of that time before it reached the log. So it ends just after or just before the stage beside it.
func (b *spanBuilder) replication(parent [8]byte, trip *tracing.Trip, story *Story, completedQuorum bool) {
	end := trip.Ended
	if trip.Done != 0 {
		end = trip.Done
	}
	if story.Commit.Out != 0 {
		end = min(end, story.Commit.Out)
	}
	const margin = 3 * spanGap // Jaeger rounds both the start and the duration down
	critical := !completedQuorum && 2*(end-story.handedOver()) > end-trip.Handed &&
		slices.ContainsFunc(b.pieces, func(p piece) bool { return p.name == partQuorum && p.to-p.from > 2*margin })
	if !critical {
		end -= margin
	}
	for i := len(b.spans) - 1; i >= 0; i-- {
		switch s := &b.spans[i]; {
		case s.Parent != parent:
		case critical && s.Name == partQuorum:
			s.End = max(s.Start, s.End-margin)
		case !critical && s.Start-margin < end+b.wall && end+b.wall < s.Start+margin:
			end = s.Start - b.wall - margin // it would pass for the stage before s
		}
	}
	b.add(parent, spanReplication, 0, trip.Handed, end)
	b.newest().ID = b.context.ForPeers().Span
	b.number("peers", int64(len(b.members)-1))
	b.markMissing(b.untraced(trip.Index, story.Leads()))
}

// round adds a read's round. The leader's wait for a quorum belongs below it, and the followers' heartbeats below that.
func (b *spanBuilder) round(r *request, barrier [8]byte) {
	trip := &r.trip
	end := trip.Confirmed
	if end == 0 {
		end = trip.Ended
	}
	round := b.context
	round.Span = b.add(barrier, spanRound, 0, trip.Asked, end)
	b.attr(tracing.Attr{Key: "raft.read_index", Number: int64(trip.ReadIndex)})
	b.markUnfinished(trip.Confirmed == 0)
	if !isRead(trip) { // the peers trace only the write of a login
		return
	}
	quorum := round.Child(r.leader, partQuorum, 0).Span
	if r.leader != b.local.ID {
		b.heartbeat(quorum, heartbeatOf(b.local.Trails, r.round.Term, r.round.Heartbeat))
	} else if r.round.Out != 0 {
		b.quorum(round.Span, r.round)
		b.newest().ID = quorum
	}
}

// flush links the span from to the database commit that holds an entry, and links back from there. A commit has its own
// trace, because it comes up to a second after the response and would pass for the request's duration.
func (b *spanBuilder) flush(from [8]byte, index uint64) {
	var st tracing.Stamp
	b.local.Trails.Flush.Each(index, func(older tracing.Stamp) bool {
		st = older
		return true
	})
	if st.Out == 0 {
		return
	}
	flush, known := b.flushes.trace(st.Last)
	for i := 1; i < len(b.spans); i++ {
		if b.spans[i].ID == from {
			b.spans[i].Link = flush
		}
	}
	if !known {
		b.add([8]byte{}, spanFlush, 0, st.In, st.Out)
		b.newest().Trace, b.newest().ID = flush.Trace, flush.Span
		b.batch(&st)
	}
	b.add(flush.Span, spanEntry, 0, st.In, st.Out)
	b.newest().Trace, b.newest().Link = flush.Trace, &b.context
	b.number("raft.index", int64(index))
}

// flushes holds the traces of the latest database commits, the newest first. Requests are exported nearly in the order
// of their entries. One that comes much later starts a second trace of its commit.
type flushes [4]struct {
	last  uint64 // index
	trace *tracing.Context
}

// trace returns the trace of the commit that ends at an index, and whether it already existed.
func (f *flushes) trace(last uint64) (_ *tracing.Context, known bool) {
	for _, x := range f {
		if x.last == last {
			return x.trace, true
		}
	}
	copy(f[1:], f[:])
	f[0].last, f[0].trace = last, new(tracing.NewTrace(rand.Uint64()))
	return f[0].trace, false
}
