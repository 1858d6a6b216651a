package proxy

import (
	"cmp"
	"slices"

	"sluice/mailbox"
)

// No feed waits for a client, because that would hold up all feeds of its upstream. When a client's queue is full, each
// of its watchers that has an event is paused: it leaves its feed, and keeps only the next revision that it needs. Once
// the client has read its queue, these watchers join or begin feeds again, and the cluster replays what they missed.
// A watcher without events stays on its feed, so a compaction during the pause does not cancel it.

// offer queues events for some watchers of s, or pauses these watchers.
func (s *watchStream) offer(parts []*response, targets []target) {
	if !s.full.Load() && s.out.Sender(mailbox.Refuse).Send(s.ctx, delivery{parts: parts, targets: targets}) == nil {
		for _, t := range targets {
			t.seen, t.missed = max(t.seen, parts[len(parts)-1].last), false
		}
		return
	}
	for _, t := range targets {
		if t.feed != nil {
			t.pause()
		}
	}
	if s.full.Swap(true) {
		return
	}
	for _, w := range s.watchers {
		if w.feed != nil && w.missed { // its replay would find no room
			w.pause()
		}
	}
	s.out.Sender(mailbox.Refuse).Nudge() // the sender may have emptied the queue meanwhile
}

func (w *watcher) pause() {
	w.start, w.paused, w.missed = max(w.start, w.feed.next), true, true
	w.stream.hub.leave(w)
}

// resume gives the paused watchers feeds again. Those that are furthest behind go first, so that none starves.
func (s *watchStream) resume() {
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	s.full.Store(false)
	var paused []*watcher
	for _, w := range s.watchers {
		if w.paused {
			paused = append(paused, w)
		}
	}
	slices.SortFunc(paused, func(a, b *watcher) int { return cmp.Compare(a.start, b.start) })
	for _, w := range paused {
		w.paused = false
		h.place(w, h.header.Revision)
	}
}
