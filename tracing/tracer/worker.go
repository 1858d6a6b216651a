package tracer

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	goruntime "runtime"
	"slices"
	"time"

	"go.uber.org/zap"

	"sluice/internal/periodic"
	"sluice/tracing"
	"sluice/tracing/internal/budget"
	"sluice/tracing/internal/sampling"
)

const (
	// waitMax is how long a part waits for this member to finish with its entry. Then it is exported as unfinished.
	waitMax = 5 * time.Second
	// partsPerYield is how many parts the worker builds before it lets requests use its processor.
	partsPerYield = 256
	// exemplarsPerPass bounds the sampled requests that become exemplars. Outliers always do.
	exemplarsPerPass = 8
)

// worker is the state of Run. At each tick, it exports the parts that this member has finished with.
type worker struct {
	*Tracer
	builder spanBuilder
	pending []pendingPart
	closing bool

	// ticks holds the times of the latest ticks, and watched the watch stage's revision at each, the newest first.
	ticks   [2]int64
	watched [3]int64

	synced, applied, flushed uint64 // log indexes at the start of this pass
	exemplars                int    // added in this pass

	unexamined int  // selected outliers that wait for a lookup
	lookingUp  bool // one lookup is in flight
	lookedUp   chan []pendingPart
	spared     map[uint64]int64 // owned by the lookup in flight
}

// Run builds records and spans. It returns mailbox.ErrClosed after Close, or the error of ctx.
func (t *Tracer) Run(ctx context.Context) error {
	now := tracing.Clock()
	w := worker{Tracer: t, ticks: [2]int64{now, now}, lookedUp: make(chan []pendingPart, 1), spared: map[uint64]int64{}}
	ticker := periodic.NewTicker(periodic.Step)
	defer ticker.Stop()
	ready := t.in.Receiver().Ready()
	for {
		w.sleepWhileIdle(ctx, ticker)
		select {
		case <-ticker.C:
			w.tick()
		case <-ready: // half full, or closed
		case parts := <-w.lookedUp:
			w.pending, w.lookingUp = append(w.pending, parts...), false
		case <-ctx.Done():
			return ctx.Err()
		}
		var err error
		if w.pending, err = t.in.Receiver().TryReceive(w.pending); err != nil {
			w.closing, ready = true, nil
		}
		w.selectOutliers()
		if len(w.pending) > 0 {
			w.pass(ctx)
		}
		if t.buffer != nil {
			t.buffer.Flush()
		}
		if w.closing && !w.lookingUp {
			return err
		}
	}
}

// sleepWhileIdle spares a member without tracing all ticks until its next slow request.
func (w *worker) sleepWhileIdle(ctx context.Context, ticker *periodic.Ticker) {
	if w.exporting.Load() || len(w.pending) > 0 || w.lookingUp || !w.outliers.Empty() {
		return
	}
	select {
	case <-w.offered:
		ticker.Reset(periodic.Step)
	case <-w.hurry:
	case <-ctx.Done():
	}
}

func (w *worker) tick() {
	w.ticks = [2]int64{tracing.Clock(), w.ticks[0]}
	if local := w.home.Load(); local != nil && w.exporting.Load() {
		w.watched = [3]int64{int64(local.Trails.Watch.Newest().Last), w.watched[0], w.watched[1]}
	}
}

func (w *worker) selectOutliers() {
	now, room := tracing.Clock(), tailPerSecond-w.unexamined
	low := w.budget.Low(budget.Examine, now) && !w.closing
	if low {
		if w.unexamined > 0 || w.lookingUp || w.budget.Rest(budget.Examine, now) > 0 {
			return
		}
		room = lowBatch
	}
	selected, rejected := w.outliers.Select(now, room, w.closing || low)
	w.unexamined += len(selected)
	slices.SortStableFunc(selected, func(a, b *request) int { return cmp.Compare(a.trip.Ended, b.trip.Ended) })
	for _, r := range selected {
		r.outlier = true
		if c := &r.trip.Context; w.exporting.Load() {
			r.export = w.admits(sampling.Outlier, c)
			if !r.export {
				w.counters.droppedPart(dropQueue, true)
			} else if !c.Valid() {
				*c = tracing.NewTrace(rand.Uint64())
			}
		}
		p := w.partOf(r)
		if low { // they settle together, and so share one call to each peer
			p.since = selected[len(selected)-1].trip.Ended
		}
		w.pending = append(w.pending, p)
	}
	for _, r := range rejected {
		if p, ok := w.admitOrdinary(r); ok {
			w.pending = append(w.pending, p)
		}
	}
	w.skipped.assign(selected)
}

// pass exports the finished parts, and starts a lookup for those that need the other members.
func (w *worker) pass(ctx context.Context) {
	local := w.home.Load()
	if local == nil {
		local = &Home{Trails: &tracing.Trails{}, Leader: func() uint64 { return 0 }, Members: func() []Fellow { return nil }}
	}
	w.applied, w.flushed, w.exemplars = local.Trails.Apply.Newest().Last, local.Trails.Flush.Newest().Last, 0
	w.synced = local.Trails.Persist.Newest().Last
	w.builder.refresh(w.Tracer, local)
	next, kept := lookup{Tracer: w.Tracer, local: local, spared: w.spared}, w.pending[:0]
	for i := range w.pending {
		switch p := &w.pending[i]; {
		case p.request != nil && p.request.needsLookup():
			if w.lookingUp || !w.settled(p) || !next.add(p) {
				kept = append(kept, *p)
			} else if p.request.outlier {
				w.unexamined--
			}
		case p.request != nil && !p.request.export:
			w.counters.kept[p.why].Inc()
			w.release(p)
		case !w.exporting.Load():
			w.release(p)
		case !w.finished(p), w.needsLeader(p) && (w.lookingUp || !w.settled(p)):
			kept = append(kept, *p)
		case w.needsLeader(p) && next.addQuorum(p, w.builder.storyOf(p.term, p.index)):
		default:
			w.export(p)
			w.release(p)
			if (i+1-len(kept))%partsPerYield == 0 {
				goruntime.Gosched()
			}
		}
	}
	clear(w.pending[len(kept):])
	w.pending = kept
	if len(next.parts) > 0 {
		w.lookingUp = true
		go func() {
			next.run(ctx)
			next.charge(budget.Examine)
			w.lookedUp <- next.parts
		}()
	}
}

// settled reports whether a whole tick has passed. A stage records a batch only after it has released the responses.
func (w *worker) settled(p *pendingPart) bool { return w.closing || p.since < w.ticks[1] }

func (w *worker) crowded() bool { return w.pendingBytes.Load() > w.cfg.QueueBytes/4 }

// finished reports whether a part has nothing left to wait for: its entry is applied and synced, its watchers have had
// two ticks to send the event, and the serving member has committed it to the database. When waiting parts crowd the
// queue, the oldest are exported as they are.
func (w *worker) finished(p *pendingPart) bool {
	crowded := w.crowded()
	switch {
	case w.closing || w.builder.now-p.since > int64(waitMax):
		return true
	case w.cfg.Buffer == nil && !w.cfg.Exporter.Room():
		return false
	case p.index == 0:
		return true
	case p.index > w.applied:
		return crowded && w.settled(p)
	case crowded:
		return true
	case p.request != nil && p.index > w.flushed, p.index > w.synced && w.builder.storyOf(p.term, p.index).syncing:
		return false
	}
	return w.builder.revisionOf(p) <= w.watched[2]
}

func (w *worker) export(p *pendingPart) {
	r, b := p.request, &w.builder
	defer w.recoverFault(r != nil)
	if r == nil {
		b.peerWrite(p)
	} else {
		b.request(p, b.storyOf(p.term, p.index))
		w.exemplars++
		if r.outlier || w.exemplars <= exemplarsPerPass {
			addExemplars(w.cfg.Metrics, &r.trip, b.pieces, b.wall)
		}
	}
	w.counters.kept[p.why].Inc()
	w.buffer.Write(b.spans, r != nil)
	if r != nil && isTimed(&r.trip) {
		w.calls.Traces.Add(r.trip.Context.Trace, r.trip.Arrived, r.trip.Ended)
	}
}

// recoverFault keeps a defect in tracing from stopping the member. It must be deferred.
func (t *Tracer) recoverFault(own bool) {
	if v := recover(); v != nil {
		t.counters.droppedPart(dropFault, own)
		t.cfg.Logger.Error("failed to build a request trace", zap.String("error", fmt.Sprint(v)), zap.Stack("stack"))
	}
}
