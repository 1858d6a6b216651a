package tracer

import (
	"cmp"

	"sluice/tracing"
)

// sentMax bounds the streams of one revision that get spans.
const sentMax = 8

// stages turns the current part's consecutive pieces into spans below parent. A span that is named after a stage covers
// that stage's service time, as in the metrics. Time in the stage's mailbox gets a span of its own, and write and
// fsync nest inside the span that contains them.
func (b *spanBuilder) stages(parent [8]byte, story *Story) {
	for i := 0; i < len(b.pieces); i++ {
		p := &b.pieces[i]
		if p.onDisk() {
			first := i
			for i+1 < len(b.pieces) && b.pieces[i+1].onDisk() {
				i++
			}
			b.persist(parent, first, b.pieces[first:i+1], &story.Persist)
			continue
		}
		taken := p.from
		if p.stamp.In != 0 && p.from < p.stamp.In && (p.name == partReplicate || p.name == partExpire) {
			wait := spanReplicateWait
			taken = min(p.stamp.In, p.to)
			if p.name == partExpire {
				wait = spanExpireWait
			}
			b.add(parent, wait, i, p.from, taken)
		}
		b.piece(parent, i, taken, p)
	}
}

func (b *spanBuilder) piece(parent [8]byte, n int, from int64, p *piece) {
	b.add(parent, p.name, n, from, p.to)
	b.batch(&p.stamp)
	b.markUnfinished(p.unfinished)
}

// lateSync makes the spans of a sync that the entry did not wait for. They may end after the response, so they are
// linked to their parent, which keeps them off the critical path.
func (b *spanBuilder) lateSync(parent [8]byte, story *Story) {
	if !story.syncedLate() || story.Persist.Out == 0 {
		return
	}
	c := course{at: cmp.Or(story.handedOver(), story.Persist.In), end: story.Persist.Out}
	c.stored(story)
	if len(c.pieces) == 0 {
		return
	}
	c.pieces[len(c.pieces)-1].unfinished = story.syncing
	first := len(b.spans)
	b.persist(parent, len(b.pieces), c.pieces, &story.Persist)
	for i := first; i < len(b.spans); i++ {
		if b.spans[i].Parent == parent {
			b.spans[i].Link = &tracing.Context{Trace: b.context.Trace, Span: parent}
		}
	}
}

func (p *piece) onDisk() bool {
	return p.name == partPersist || p.name == partWrite || p.name == partFsync
}

// persist makes the spans from the hand-over to the persist stage until the entry is durable. n is the position of the
// first piece in the request, and batch is the stamp of the batch that held the entry.
func (b *spanBuilder) persist(parent [8]byte, n int, pieces []piece, batch *tracing.Stamp) {
	from, last := pieces[0].from, &pieces[len(pieces)-1]
	taken := min(max(batch.In, from), last.to)
	var waiting, working [8]byte
	if from < taken {
		waiting = b.add(parent, spanPersistWait, n, from, taken)
	}
	if taken < last.to {
		working = b.add(parent, partPersist, n, taken, last.to)
		b.batch(batch)
	}
	b.markUnfinished(last.unfinished)
	for i := range pieces {
		switch p := &pieces[i]; {
		case p.name == partPersist:
		case p.to <= taken: // the fsync of an earlier batch
			b.piece(waiting, n+i, p.from, p)
		default:
			b.piece(working, n+i, max(p.from, taken), p)
		}
	}
}

// watch makes the spans of a revision's delivery to this member's watchers.
//
// It makes none unless a watcher was waiting for the event. Without watchers the stage handles events at its next
// tick, and a watcher that starts later reads them from history; neither is part of the request's latency.
func (b *spanBuilder) watch(apply [8]byte, p *pendingPart, story *Story) {
	trails, revision := b.local.Trails, b.revisionOf(p)
	if revision <= 0 {
		return
	}
	if p.context.Sampled && b.now-story.Apply.Out > int64(waitMax/2) && int64(trails.Watch.Newest().Last) < revision {
		b.add(apply, spanWatch, 0, story.Apply.Out, b.now)
		b.markUnfinished(true)
		return
	}
	sent := make([]tracing.Stamp, 0, sentMax)
	trails.Sent.EachSince(uint64(revision), story.Apply.In-slack, func(st tracing.Stamp) bool {
		sent = append(sent, st)
		return len(sent) < sentMax
	})
	if len(sent) == 0 {
		return
	}
	fan, ok := trails.Watch.Find(uint64(revision))
	if !ok || fan.Out < story.Apply.In { // a request that changes nothing reports an earlier request's revision
		return
	}
	var parent [8]byte
	for n := range sent {
		if st := &sent[n]; st.In <= fan.Out {
			if parent == [8]byte{} {
				parent = b.add(apply, spanWatch, 0, fan.In, fan.Out)
				b.batch(&fan)
				b.number("mvcc.revision", revision)
			}
			b.add(parent, spanSent, n, max(st.In, fan.In), st.Out)
			b.batch(st)
			b.number("mvcc.revision", revision)
		}
	}
}
