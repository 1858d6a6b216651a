package watch

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"sluice/stages/wire"
)

// class is what else than its span decides which bytes a watcher gets.
type class uint8

const (
	withPrev class = 1 << iota
	noPut
	noDelete
)

type state uint8

const (
	live      state = iota // every matching event up to the stage's revision is in its outbox
	future                 // live as well, but its start is beyond the stage's revision
	late                   // a cursor: catching up
	compacted              // cancelled by the stage; its id is kept until the client cancels it
	states    = iota
)

// watcher is one watcher, live or a cursor.
type watcher struct {
	notified int64 // the revision of its last notification for a read

	st    *Stream
	id    int64
	head  [1][]byte // the encoded field watch_id, as the heads of a message
	group *group    // nil once compacted
	class class
	state state
	dead  bool  // cancelled or its stream closed: lists may still hold it
	pos   int   // in its member list, while live or future
	place int   // in its stream's list
	slot  int   // in core.futures, while future
	next  int64 // no event below it was or will be delivered; for a cursor the next revision that it needs

	fragment, notify bool
	joined           bool // its client has not asked for the fragments; see StreamConfig.JoinsFragments
	received         bool // events since the last progress tick
	fromNewest       bool // it started at what was then the newest revision, and has not caught up yet
}

// group is all watchers of one span.
type group struct {
	span    span
	watched int       // watchers of any state but compacted
	members []members // the live and future ones by class
	pending []*entry  // of the revision at hand
}

// core is the state machine of the stage: no goroutine, clock or disk. Its outputs are the pushes into the
// streams' outboxes, which never wait, and the jobs of nextJob.
type core struct {
	// Fixed.
	chunkBytes    int
	fragmentBytes int
	spotEvents    int
	scanEvents    int

	responseBytesMax int64        // of a response that is held in memory; 0 without a memory limit
	spareBytes       func() int64 // for larger ones; only the workers call it

	now     int64 // tracing.Clock when the batch that is worked on was taken
	rev     int64 // of the last event batch processed
	compact int64 // the highest compaction revision known

	spans     index[*group]
	window    window
	encoder   encoder
	timers    timers
	ready     []*watcher           // cursors that wait for a scan, FIFO; may hold dead ones
	futures   futures              // the watchers in state future
	slow      map[*Stream]struct{} // streams with cursors that wait for room
	closed    []*Stream            // that still have watchers, FIFO
	ahead     []*cache             // whose clients have read a revision above rev
	followers []*Stream            // that have recently requested progress

	budget     budget
	scannedFor map[*Stream]lastScan

	total      int         // watchers
	deserted   int         // events since the last watcher left
	counts     [states]int // watchers by state
	wantsPrev  int         // watchers with prev_kv that are not compacted
	wantsPlain int         // and without
	delivered  int         // events pushed since takeDelivered
	lastStream uint64      // the number of the stream that got its first watcher last

	unsent []*Stream // with an outlet, and nobody who sends what they have; given to it by handOver

	touched []*group // scratch of one revision
	matched []*group
	items   []item
	settled []*watcher // cursors made while events are dispatched; settled after the batch
}

func newCore(cfg Config) *core {
	c := &core{
		rev: cfg.Revision, compact: cfg.CompactRevision, chunkBytes: int(cfg.ChunkBytes),
		spotEvents: spotEvents, scanEvents: scanEvents, slow: make(map[*Stream]struct{}),
		fragmentBytes: int(cfg.RequestBytesMax) + fragmentOverhead,
		scannedFor:    make(map[*Stream]lastScan),
	}
	c.budget.bytesMax = cfg.ResponseBytesMax / budgetDivisor
	c.responseBytesMax = min(cfg.ResponseBytesMax, wholeBytesMax)
	c.spareBytes = cfg.SpareBytes
	c.window.revsMax, c.window.bytesMax = cfg.WindowRevisions, cfg.WindowBytes
	c.window.reset(c.rev + 1)
	return c
}

// step applies one message.
func (c *core) step(m Inbound, now time.Time) {
	switch m := m.(type) {
	case eventsMsg:
		c.events(&m.batch)
	case createMsg:
		c.create(m.st, &m.req, now)
	case cancelMsg:
		c.cancel(m.st, m.id)
	case progressMsg:
		c.progress(m.st)
		c.follow(m.st, now)
	case readMsg:
		c.revisionRead(m.cache, now)
	case drainedMsg:
		c.drained(m.st)
	case *result:
		c.scanned(m)
	default:
		panic(fmt.Sprintf("watch: unknown message %T", m))
	}
}

// events dispatches one applied batch.
func (c *core) events(b *wire.EventBatch) {
	if b.Revision < c.rev {
		panic(fmt.Sprintf("watch: event batch at revision %d after %d", b.Revision, c.rev))
	}
	for evs := b.Events; len(evs) > 0; {
		rev := evs[0].Rev
		if rev <= c.rev || rev > b.Revision {
			panic(fmt.Sprintf("watch: event at revision %d after %d in a batch up to %d", rev, c.rev, b.Revision))
		}
		if rev > c.rev+1 {
			c.jump(rev - 1)
		}
		n := 1
		for n < len(evs) && evs[n].Rev == rev {
			n++
		}
		c.revision(rev, evs[:n])
		evs = evs[n:]
	}
	if b.Revision > c.rev {
		c.jump(b.Revision)
	}
	c.wakeFutures()
	if b.CompactRevision > c.compact {
		c.compactedAt(b.CompactRevision)
	}
	c.settle()
	c.notifyAhead()
}

// desertedMax is the number of events for which the window is kept without watchers, because clients may reconnect.
const desertedMax = 1024

// revision dispatches the events of one revision.
func (c *core) revision(rev int64, evs []wire.Event) {
	if c.total > 0 {
		c.deserted = 0
	} else if c.deserted += len(evs); c.deserted > desertedMax {
		c.rev = rev
		c.window.reset(rev + 1) // who wants them after all reads them from the store
		return
	}
	want := forms{plain: c.wantsPlain > 0, full: c.wantsPrev > 0}
	for i := range evs {
		e := c.encoder.encode(&evs[i], want)
		c.window.add(e)
		c.matched = c.spans.match(e.key, c.matched[:0])
		for _, g := range c.matched {
			if len(g.members) == 0 {
				continue
			}
			if len(g.pending) == 0 {
				c.touched = append(c.touched, g)
			}
			g.pending = append(g.pending, e)
		}
	}
	c.window.trim()
	for i, g := range c.touched {
		for j := len(g.members) - 1; j >= 0; j-- { // from behind: lists may vanish meanwhile
			c.dispatch(g, j, rev)
		}
		clear(g.pending)
		g.pending = g.pending[:0]
		c.touched[i] = nil
	}
	c.touched = c.touched[:0]
	c.rev = rev
}

// dispatch sends a group's events of one revision to the members of one class. Who cannot take them, or
// wants a previous value that is not at hand, becomes a cursor.
func (c *core) dispatch(g *group, list int, rev int64) {
	k := collector{class: g.members[list].class}
	known := true
	if len(g.pending) == 1 { // the ordinary case shares the entry's own slice
		e := g.pending[0]
		if !e.wanted(k.class) {
			return
		}
		form := e.form(k.class&withPrev != 0)
		if known = form != nil; known {
			k.out = append(k.out, response{events: form, count: 1, bytes: len(form[0]), first: rev, last: rev, revs: 1})
		}
	} else {
		for _, e := range g.pending {
			known = known && k.add(e)
		}
		k.finish()
	}
	if known && len(k.out) == 0 {
		return
	}
	l := &g.members[list]
	l.arrange()
	ws, heads := l.watchers, l.heads
	for end := len(ws); end > 0; { // from behind: a cursor leaves the list
		at := end - 1
		if ws[at].next <= rev && known {
			at = l.together(end, &k.out[0], rev)
		}
		if end-at == 1 || !c.deliverTogether(ws[at:end], heads[at:end], &k.out[0], rev) {
			for i := end - 1; i >= at; i-- {
				if w := ws[i]; w.next <= rev && (!known || !c.deliver(w, &k.out[0], rev)) {
					c.demote(w, rev)
				}
			}
		}
		end = at
	}
}

// jump moves to rev without having seen the events up to it: a snapshot was installed. Live watchers read
// them from the store.
func (c *core) jump(rev int64) {
	from := c.rev + 1
	c.rev = rev
	c.window.reset(rev + 1)
	for _, g := range c.spans.all() {
		for i := len(g.members) - 1; i >= 0; i-- {
			ws := g.members[i].watchers
			for j := len(ws) - 1; j >= 0; j-- {
				if w := ws[j]; w.next <= rev {
					c.demote(w, max(w.next, from))
				}
			}
		}
	}
}

// deliver pushes one response to w, cut into fragments if it asked for that. False: no room.
func (c *core) deliver(w *watcher, r *response, revision int64) bool {
	c.items = c.items[:0]
	if w.fragment && !r.lazy && r.bytes+headBytesMax >= w.fragmentBytes(c.fragmentBytes) && r.count > 1 {
		c.fragments(w, r, revision)
	} else {
		c.items = append(c.items, item{laziness: r.of(w), Message: Message{
			Revision: revision, Heads: w.head[:], Events: r.events, Count: r.count, Bytes: len(w.head[0]) + r.bytes,
			First: r.first, Last: r.last, Queued: c.now, CatchUp: r.first < c.rev, Large: !r.lazy && c.large(r),
		}})
	}
	if !c.pushResponse(w.st, r) {
		w.st.blocked = true
		return false
	}
	w.received = true
	c.delivered += r.count
	return true
}

// unsentMax is how many streams wait for the end of a batch before their outlet hears of them: the first
// should not wait for the last of very many.
const unsentMax = 128

// push puts responses into a stream's outbox. False: no room.
func (c *core) push(st *Stream, its []item) bool {
	ok, unclaimed := st.out.push(its)
	clear(its) // scratch, which must not keep the events alive
	if unclaimed {
		if c.unsent = append(c.unsent, st); len(c.unsent) == unsentMax {
			c.handOver()
		}
	}
	return ok
}

// handOver gives the streams that have something to send to their outlets, those of one group in a row. It
// must follow every step.
func (c *core) handOver() {
	if len(c.unsent) > 1 {
		slices.SortStableFunc(c.unsent, func(a, b *Stream) int { return cmp.Compare(a.group, b.group) })
	}
	for sts := c.unsent; len(sts) > 0; {
		n := 1
		for n < len(sts) && sts[n].outlet == sts[0].outlet {
			n++
		}
		sts[0].outlet.add(sts[:n]...)
		sts = sts[n:]
	}
	clear(c.unsent)
	c.unsent = c.unsent[:0]
}

// headBytesMax bounds header, watch_id and fragment flag of a response, ids that clients choose aside.
const headBytesMax = 40

// joinedFragmentBytes is the size of the fragments that a receiver joins. Small events take twenty times that once they
// are decoded.
const joinedFragmentBytes = 16 << 10

// fragmentBytes returns the size of w's fragments, which is at most usual.
func (w *watcher) fragmentBytes(usual int) int {
	if w.joined {
		return min(usual, joinedFragmentBytes)
	}
	return usual
}

// fragments cuts r between events so that each part stays below the limit, if it holds more than one.
func (c *core) fragments(w *watcher, r *response, revision int64) {
	more := [][]byte{wire.AppendBoolField(w.headOnly(), fieldFragment, true)}
	bytesMax := w.fragmentBytes(c.fragmentBytes)
	if c.large(r) { // compression copies each fragment
		bytesMax = min(bytesMax, shareBytesMin)
	}
	for evs := separate(r); len(evs) > 0; {
		n, bytes := 1, len(evs[0])
		for n < len(evs) && headBytesMax+bytes+len(evs[n]) < bytesMax {
			bytes += len(evs[n])
			n++
		}
		heads := more
		if n == len(evs) {
			heads = w.head[:]
		}
		c.items = append(c.items, item{Message: Message{
			Revision: revision, Heads: heads, Events: evs[:n:n], Count: n, Bytes: len(heads[0]) + bytes,
			First: r.first, Last: r.last, Queued: c.now, CatchUp: r.first < c.rev,
		}})
		evs = evs[n:]
	}
}

// takeDelivered returns how many events were pushed since the last call.
func (c *core) takeDelivered() int {
	n := c.delivered
	c.delivered = 0
	return n
}
