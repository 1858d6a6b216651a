package watch

import (
	"slices"
	"time"
)

// revisionRead makes a notification due for the watchers of k.
func (c *core) revisionRead(k *cache, now time.Time) {
	k.queued.Store(false) // first, so that a later read sends another message
	revision := k.read.Load()
	for i := range k.watchers {
		k.watchers[i].wanted, k.watchers[i].st.following.readHere = revision, now
	}
	if c.notifyCache(k) && !k.ahead {
		k.ahead, c.ahead = true, append(c.ahead, k)
	}
}

// notifyAhead serves the reads that overtook their events: apply publishes a view before it sends them.
func (c *core) notifyAhead() {
	c.ahead = slices.DeleteFunc(c.ahead, func(k *cache) bool {
		k.ahead = c.notifyCache(k)
		return !k.ahead
	})
}

// notifyCache sends the notifications that are due, and reports whether any waits for the stage's revision. A watcher
// that is catching up gets its own when it joins. One that starts after the read's revision needs none.
func (c *core) notifyCache(k *cache) (ahead bool) {
	for i := range k.watchers {
		switch w := &k.watchers[i]; {
		case w.wanted <= w.notified:
		case w.wanted > c.rev:
			ahead = true
		case w.state == late:
		case w.state == live && c.notify(w.watcher):
			w.notified = c.rev
		default:
			w.wanted = 0
		}
	}
	return ahead
}
