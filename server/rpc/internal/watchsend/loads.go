package watchsend

import (
	"maps"
	"slices"

	"sluice/internal/calls"
	"sluice/internal/loads"
	"sluice/stages/watch"
)

// EachWatcher yields the client and the first key of every watcher. It waits for no send.
func (s *Senders) EachWatcher(yield func(loads.Source)) {
	s.guarded.mu.Lock()
	streams := slices.Collect(maps.Keys(s.guarded.streams))
	s.guarded.mu.Unlock()
	var grants []*grant
	for _, w := range streams {
		if w.conn == nil {
			continue
		}
		w.guard.listMu.Lock()
		grants = slices.AppendSeq(grants[:0], maps.Values(w.guard.watchers))
		w.guard.listMu.Unlock()
		for _, p := range grants {
			yield(w.sourceOf(p))
		}
	}
}

// sourceOf describes a watcher, or the whole stream if p is nil.
func (w *Stream) sourceOf(p *grant) loads.Source {
	from := loads.Source{Client: calls.Client{Certificate: w.origin.Certificate, Host: w.origin.Host}}
	if p != nil {
		from.User, from.Key = p.caller, FirstKey(p.key)
	} else if w.conn != nil && !w.origin.JSON {
		from.User = w.conn.User()
	}
	return from
}

// countSent counts a message for its first watcher. The caller holds guard.sending.
func (w *Stream) countSent(m *watch.Message, bytes int) {
	if times := w.s.cfg.Loads.Sample(bytes, 0); times > 0 && w.conn != nil {
		w.s.cfg.Loads.Add(w.sourceOf(w.guard.watchers[parseHead(m.Heads[0]).id]), loads.Load{Sent: float64(bytes)}, times)
	}
}
