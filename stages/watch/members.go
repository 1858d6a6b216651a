package watch

import (
	"cmp"
	"slices"
)

// members is the watchers of one group that want the same bytes.
type members struct {
	class    class
	watchers []*watcher
	mixed    bool // watchers of one stream may stand apart
	// heads are those of watchers, at the same places, once arranged; nil for a single one. Messages share it: it is
	// replaced, and never changed.
	heads [][]byte
}

// changed notes that w was added, or has taken the place of one that left.
func (l *members) changed(w *watcher) {
	l.heads = nil
	l.mixed = l.mixed || len(w.st.watchers) > 1
}

// arrange puts the watchers of one stream side by side, so that they get their responses together.
func (l *members) arrange() {
	if l.heads != nil || len(l.watchers) < 2 {
		return
	}
	if l.mixed {
		l.mixed = false
		slices.SortFunc(l.watchers, func(a, b *watcher) int {
			if order := cmp.Compare(a.st.number, b.st.number); order != 0 {
				return order
			}
			return cmp.Compare(a.id, b.id)
		})
	}
	l.heads = make([][]byte, len(l.watchers))
	for i, w := range l.watchers {
		w.pos, l.heads[i] = i, w.head[0]
	}
}

// togetherBytesMax bounds the responses of one message: an outbox is emptied message by message.
const togetherBytesMax = 64 << 10

// together returns the first of the watchers in front of end that can get r in one message.
func (l *members) together(end int, r *response, rev int64) int {
	at := end - 1
	st := l.watchers[at].st
	if st.outlet == nil {
		return at
	}
	for bytes := 2 * r.bytes; at > 0 && bytes <= togetherBytesMax; bytes += r.bytes {
		if w := l.watchers[at-1]; w.st != st || w.next > rev {
			break
		}
		at--
	}
	return at
}

// deliverTogether pushes r to watchers of one stream, whose heads are given. False: no room for all of them.
func (c *core) deliverTogether(ws []*watcher, heads [][]byte, r *response, revision int64) bool {
	bytes := len(heads) * r.bytes
	for _, h := range heads {
		bytes += len(h)
	}
	c.items = append(c.items[:0], item{Message: Message{
		Revision: revision, Heads: heads, Events: r.events, Count: len(heads) * r.count, Bytes: bytes,
		First: r.first, Last: r.last, Queued: c.now,
	}})
	if !c.pushResponse(ws[0].st, r) {
		return false
	}
	for _, w := range ws {
		w.received = true
	}
	c.delivered += len(heads) * r.count
	return true
}

// headOnly is w's head, to be appended to.
func (w *watcher) headOnly() []byte { return slices.Clip(w.head[0]) }
