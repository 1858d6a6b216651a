package watch

import (
	"slices"
	"strings"
	"sync/atomic"
)

// cacheWatchersMax bounds the work for one read. Further watchers of a cache get only periodic notifications.
const cacheWatchersMax = 16

// cacheKey identifies a cache by its streams' group, and its prefix without the final slash.
type cacheKey struct {
	group uint64
	name  string
}

// cache is the watchers of one prefix on one connection that want progress notifications. kube-apiserver keeps such a
// watcher for each resource. For a consistent read, it reads the store's revision, and waits for the watcher.
type cache struct {
	stage *Stage

	// Shared with readers.
	read   atomic.Int64 // the highest revision that was read
	queued atomic.Bool  // a readMsg is in the mailbox, so that reads cannot fill it

	// Owned by the stage's loop.
	watchers []cacheWatcher
	ahead    bool // it is in core.ahead
}

type cacheWatcher struct {
	*watcher
	wanted int64 // a notification is due while this revision is above notified
}

// readMsg says that a cache's client has read the revision.
type readMsg struct{ cache *cache }

func (readMsg) inboundBytes() int { return 0 }

// NoteRead says that the client of a group of streams has read key to learn the store's revision. The group's watchers
// of the prefix key+"/" that set ProgressNotify get one notification when they have reached that revision.
//
// Any goroutine may call it, and it never waits. If the stage's mailbox or the stream's outbox is full, there is no
// notification, and the client has to request one.
func (o *Outlet) NoteRead(group uint64, key []byte, revision int64) {
	k := o.cache(cacheKey{group, string(key)})
	if k == nil {
		return
	}
	for old := k.read.Load(); old < revision && !k.read.CompareAndSwap(old, revision); {
		old = k.read.Load()
	}
	if !k.queued.Swap(true) && k.stage.cfg.Self.TrySend(readMsg{k}) != nil {
		k.queued.Store(false)
	}
}

func (o *Outlet) cache(key cacheKey) *cache {
	found, _ := o.caches.Load(key)
	k, _ := found.(*cache)
	return k
}

// cacheKey reports whether w belongs in a cache, and in which.
func (w *watcher) cacheKey() (_ cacheKey, ok bool) {
	if !w.notify || w.st.outlet == nil || w.st.shared {
		return cacheKey{}, false
	}
	name, ok := strings.CutSuffix(w.group.span.key, "/")
	return cacheKey{w.st.group, name}, ok && w.group.span.end == name+"0"
}

// cache returns nil for most watchers.
func (w *watcher) cache() *cache {
	if key, ok := w.cacheKey(); ok {
		return w.st.outlet.cache(key)
	}
	return nil
}

func (w *watcher) enterCache() {
	key, ok := w.cacheKey()
	if !ok {
		return
	}
	k := w.st.outlet.cache(key)
	if k == nil {
		k = &cache{stage: w.st.stage}
		w.st.outlet.caches.Store(key, k)
	}
	if len(k.watchers) < cacheWatchersMax {
		k.watchers = append(k.watchers, cacheWatcher{watcher: w})
	}
}

func (w *watcher) leaveCache() {
	k := w.cache()
	if k == nil {
		return
	}
	k.watchers = slices.DeleteFunc(k.watchers, func(other cacheWatcher) bool { return other.watcher == w })
	if len(k.watchers) == 0 {
		key, _ := w.cacheKey()
		w.st.outlet.caches.Delete(key)
	}
}
