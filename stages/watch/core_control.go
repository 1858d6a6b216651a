package watch

import (
	"container/heap"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"sluice/stages/wire"
)

// Field numbers of WatchResponse.
const (
	fieldWatchID         = 2
	fieldCreated         = 3
	fieldCanceled        = 4
	fieldCompactRevision = 5
	fieldCancelReason    = 6
	fieldFragment        = 7
)

// broadcastID is the watch id of failures and of answers that concern the whole stream.
const broadcastID = -1

// create answers one create request; contract/client-api.md 7.2 gives the order of checks.
func (c *core) create(st *Stream, req *CreateRequest, now time.Time) {
	if st.closed {
		st.release()
		return
	}
	s, reason := spanOf(req.Key, req.End)
	switch {
	case req.Start < 0:
		reason = reasonCompacted
	case req.Refuse != "":
		reason = req.Refuse
	case reason == "" && req.ID != 0 && st.watchers[req.ID] != nil:
		reason = reasonDuplicate
	}
	if reason != "" {
		head := wire.AppendIntField(nil, fieldWatchID, broadcastID)
		head = wire.AppendBoolField(head, fieldCreated, true)
		head = wire.AppendBoolField(head, fieldCanceled, true)
		head = protowire.AppendTag(head, fieldCancelReason, protowire.BytesType)
		c.answer(st, protowire.AppendString(head, reason))
		return
	}
	w := c.newWatcher(st, req, s)
	c.answer(st, wire.AppendBoolField(w.headOnly(), fieldCreated, true))
	if w.notify {
		c.timers.start(st, now)
	}
	switch {
	case req.Start == 0:
		w.next = c.rev + 1
		c.enter(w, live)
	case req.Start > c.rev:
		w.next = req.Start
		c.enter(w, future)
	default:
		w.next, w.fromNewest = req.Start, req.Start == c.rev
		c.count(w, 1, late)
		c.settled = append(c.settled, w)
		c.settle()
	}
}

func (c *core) newWatcher(st *Stream, req *CreateRequest, s span) *watcher {
	id := req.ID
	if id == 0 {
		for st.watchers[st.nextID] != nil {
			st.nextID++
		}
		id = st.nextID
		st.nextID++
	}
	w := &watcher{
		st: st, id: id, head: [1][]byte{wire.AppendIntField(nil, fieldWatchID, id)},
		fragment: req.Fragment || st.joinsFragments, joined: st.joinsFragments && !req.Fragment,
		notify: req.ProgressNotify,
	}
	if req.PrevKV {
		w.class |= withPrev
	}
	if req.NoPut {
		w.class |= noPut
	}
	if req.NoDelete {
		w.class |= noDelete
	}
	if st.watchers == nil {
		st.watchers = make(map[int64]*watcher)
		c.lastStream++
		st.number = c.lastStream
	}
	st.watchers[id] = w
	w.place, st.list = len(st.list), append(st.list, w)
	st.out.widen(len(st.watchers))
	if w.notify {
		st.notify++
	}
	g, ok := c.spans.get(s)
	if !ok {
		g = &group{span: s}
		c.spans.put(s, g)
	}
	g.watched++
	w.group = g
	w.enterCache()
	c.wants(w.class, 1)
	return w
}

// spanOf reads key and range_end as they stand in a request.
func spanOf(key, end []byte) (s span, reason string) {
	s.key = string(key)
	if len(key) == 0 {
		s.key = "\x00"
	}
	switch {
	case len(end) == 0:
		s.kind = single
	case len(end) == 1 && end[0] == 0:
		s.kind = open
	default:
		s.kind, s.end = bounded, string(end)
		if s.key >= s.end {
			return s, reasonEmpty
		}
	}
	return s, ""
}

func (c *core) wants(cl class, n int) {
	if cl&withPrev != 0 {
		c.wantsPrev += n
	} else {
		c.wantsPlain += n
	}
}

// count adds w to the watchers in state s (n = 1), or removes it from them (n = -1).
func (c *core) count(w *watcher, n int, s state) {
	if s == future && n > 0 {
		heap.Push(&c.futures, w)
	} else if s == future {
		heap.Remove(&c.futures, w.slot)
	}
	w.state = s
	w.st.counts[s] += n
	c.counts[s] += n
	c.total += n
}

// move takes w from its state to s.
func (c *core) move(w *watcher, s state) {
	c.count(w, -1, w.state)
	c.count(w, 1, s)
}

// enter puts a new watcher among the live ones.
func (c *core) enter(w *watcher, s state) {
	c.count(w, 1, s)
	w.group.add(w)
}

// wakeFutures turns future watchers into live ones once the store has reached their start.
func (c *core) wakeFutures() {
	for len(c.futures) > 0 && c.futures[0].next <= c.rev {
		w := c.futures[0]
		c.move(w, live)
		c.answerProgress(w.st)
	}
}

func (g *group) list(cl class) *members {
	for i := range g.members {
		if g.members[i].class == cl {
			return &g.members[i]
		}
	}
	g.members = append(g.members, members{class: cl})
	return &g.members[len(g.members)-1]
}

func (g *group) add(w *watcher) {
	l := g.list(w.class)
	w.pos = len(l.watchers)
	l.watchers = append(l.watchers, w)
	l.changed(w)
}

func (g *group) drop(w *watcher) {
	l := g.list(w.class)
	last := len(l.watchers) - 1
	moved := l.watchers[last]
	l.watchers[w.pos], moved.pos = moved, w.pos
	l.watchers[last] = nil
	l.watchers = l.watchers[:last]
	l.changed(moved)
}

// leave takes w out of its group, which it may have been the last of.
func (c *core) leave(w *watcher) {
	g := w.group
	if g == nil {
		return
	}
	if w.state == live || w.state == future {
		g.drop(w)
	}
	if g.watched--; g.watched == 0 {
		c.spans.remove(g.span)
	}
	w.leaveCache()
	w.group = nil
	c.wants(w.class, -1)
}

// cancel ends a watcher at its client's request. An unknown id is met with silence.
func (c *core) cancel(st *Stream, id int64) {
	if st.closed {
		st.release()
		return
	}
	w := st.watchers[id]
	if w == nil {
		st.release()
		return
	}
	c.end(w)
	delete(st.watchers, id)
	if len(st.behind) > 2*st.counts[late] { // a stream can stay full for any number of cancellations
		st.behind = slices.DeleteFunc(st.behind, func(w *watcher) bool { return w.dead })
	}
	if w.notify {
		st.notify--
	}
	c.answer(st, wire.AppendBoolField(w.headOnly(), fieldCanceled, true))
	if st.notify == 0 {
		c.timers.stop(st)
	}
	c.answerProgress(st)
}

// end removes w from everything but its stream's map.
func (c *core) end(w *watcher) {
	c.leave(w)
	c.count(w, -1, w.state)
	w.dead = true
	list, last := w.st.list, len(w.st.list)-1
	list[w.place], list[last].place = list[last], w.place
	w.st.list = slices.Delete(list, last, last+1)
}

// compactedMessage is what a watcher that compaction has overtaken gets.
func compactedMessage(w *watcher, rev int64) Message {
	head := wire.AppendBoolField(w.headOnly(), fieldCanceled, true)
	head = wire.AppendIntField(head, fieldCompactRevision, rev)
	return Message{Heads: [][]byte{head}, Bytes: len(head)}
}

// failedMessage ends a watcher to which rev cannot be delivered. It reports a compaction just above rev, because
// that makes every client list again. After a plain cancellation, most would retry the same revision forever.
//
// Some clients list at the revision that is reported, so it must exist. If rev is the newest, it is reported itself,
// except to a watcher that started there: its client may resume at the reported revision, and would loop.
func (c *core) failedMessage(w *watcher, rev int64, reason string) Message {
	compact := rev + 1
	if compact > c.rev && !w.fromNewest {
		compact = rev
	}
	head := wire.AppendBytesField(compactedMessage(w, compact).Heads[0], fieldCancelReason, fmt.Appendf(nil, reason, rev))
	return Message{Heads: [][]byte{head}, Bytes: len(head)}
}

// answer pushes the answer to a request; its place is reserved.
func (c *core) answer(st *Stream, head []byte) {
	c.items = append(c.items[:0], item{
		Message: Message{Revision: c.rev, Heads: [][]byte{head}, Bytes: len(head)}, control: true,
	})
	c.push(st, c.items)
}

// progress answers a progress request, keeps it while a watcher of the stream is catching up, or forgets it
// (contract/client-api.md 7.7).
func (c *core) progress(st *Stream) {
	if st.closed {
		st.release()
		return
	}
	if st.asked || c.mute(st) {
		st.release() // nothing to say, or the answer to an earlier request says it all
		return
	}
	st.asked = true
	c.answerProgress(st)
}

// mute says whether a progress request is met with silence. Watchers cancelled for compaction do not count: their
// cancellation is already queued ahead of the response.
func (c *core) mute(st *Stream) bool {
	return len(st.watchers) == st.counts[compacted] || st.counts[future] > 0
}

// answerProgress answers or forgets a kept progress request, if the time has come.
func (c *core) answerProgress(st *Stream) {
	switch {
	case !st.asked || st.counts[late] > 0:
	case c.mute(st):
		st.asked = false
		st.release()
	default:
		st.asked = false
		c.answer(st, broadcastHead)
	}
}

var broadcastHead = wire.AppendIntField(nil, fieldWatchID, broadcastID)
