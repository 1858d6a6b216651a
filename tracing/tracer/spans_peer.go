package tracer

import (
	"cmp"

	"sluice/tracing"
)

// This file builds the spans of a request that another member served.

// peerWrite builds this member's part of a write.
func (b *spanBuilder) peerWrite(p *pendingPart) {
	story := b.storyOf(p.term, p.index)
	if story.Append.Out == 0 && b.local.Trails.Append.Newest().Last < p.index { // replicate is still at it
		now := tracing.Stamp{In: b.now, Out: b.now}
		story = &Story{Append: tracing.Stamp{In: p.since, Out: b.now}, Persist: now, Commit: now, Apply: now, unfinished: true}
		if leader := b.local.Leader(); leader != b.local.ID {
			story.Append.Peer = leader
		}
	}
	b.begin(p.context)
	b.ids.Word(p.term) // a repeated proposal can reach a member once in each term
	first := cmp.Or(story.Append.In, story.Persist.In, story.Apply.In, p.since)
	c := course{at: first, end: first, pieces: b.pieces}
	for _, out := range [...]int64{story.Append.Out, story.Persist.Out, story.Commit.Out, story.Apply.Out} {
		if out != 0 {
			c.end = max(c.end, out)
		}
	}
	c.to(story.handedOver(), partReplicate, story.Append)
	c.replicated(story)
	if story.unfinished {
		c.interrupt()
	}
	b.pieces = c.pieces
	name := spanFollower
	if story.Leads() {
		name = spanLeader
	}
	parent := b.add(b.context.Span, name, 0, first, c.end)
	if !b.completedQuorum(p, story) {
		b.newest().Link = &b.context // Jaeger shows a link to the parent as FOLLOWS_FROM, which its critical path skips
	}
	b.text("member", b.t.cfg.Name)
	b.number("raft.term", int64(p.term))
	b.number("raft.index", int64(p.index))
	b.markUnfinished(story.unfinished)
	if story.Leads() {
		b.markMissing(b.untraced(p.index, true))
	} else if story.Append.Out == 0 { // the ring buffers no longer reach back that far
		b.t.counters.droppedPart(dropStamps, false)
		b.markMissing([]uint64{b.local.ID})
	}
	b.stages(parent, story)
	b.lateSync(parent, story)
	b.gates(nil)
	if story.Apply.Out != 0 && !story.unfinished {
		b.watch(b.find(partApply, 0, parent), p, story)
	}
}

// peerRead builds this member's part of a linearizable read or a forwarded lease request.
func (b *spanBuilder) peerRead(c tracing.Context, story *Story) {
	b.begin(c)
	if st := story.Round; st.Direct() {
		b.add(c.Span, spanLeader, 0, st.In, st.Out)
		b.text("member", b.t.cfg.Name)
	} else if st.Out != 0 {
		b.quorum(c.Span, story.Round)
	}
	b.heartbeat(c.Span, story.Heartbeat)
	if st := story.lease; st.Out != 0 {
		parent := b.add(c.Span, spanLeader, 0, st.In, st.Out)
		b.text("member", b.t.cfg.Name)
		served := course{at: st.In, end: st.Out, pieces: b.pieces}
		served.to(st.Out-int64(st.Sync), partExpire, tracing.Stamp{In: st.In + int64(st.Write)})
		served.rest(partCatchup)
		b.pieces = served.pieces
		b.stages(parent, story)
		b.gates(nil)
	}
}

// quorum adds the leader's wait for the confirmation of a read round.
func (b *spanBuilder) quorum(round [8]byte, st tracing.Stamp) {
	b.add(round, partQuorum, 0, st.In, st.Out)
	b.text("member", b.t.cfg.Name)
}

// heartbeat adds this follower's confirmation of a read round, if it sent one.
func (b *spanBuilder) heartbeat(quorum [8]byte, st tracing.Stamp) {
	if st.Out != 0 {
		b.add(quorum, spanHeartbeat, 0, st.In, st.Out)
		b.text("member", b.t.cfg.Name)
		b.number("raft.term", int64(st.Term))
		b.text("peer", b.t.name(b.local, b.members, st.Peer))
	}
}
