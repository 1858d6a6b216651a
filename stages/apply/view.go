package apply

import (
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/stages/apply/auth"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/lease"
	"sluice/stages/apply/members"
	"sluice/stages/apply/mvcc"
)

// View is the whole state after one applied entry. It is immutable; whoever acquired it may read it on any
// goroutine until Release, and should release soon: a view holds back the reuse of memory and of file pages.
type View struct {
	Tables
	KV          *mvcc.View
	Leases      *lease.Table
	Index, Term uint64 // of the last applied entry

	reader     *backend.Snapshot
	generation int // counts installed snapshots: a compaction does not outlive its database
	hold       *hold
}

// Tables are the parts of a view that hold nothing back: they may be kept, and read without acquiring it.
type Tables struct {
	Members        *members.Table
	Auth           *auth.Table
	Alarms         []*pb.AlarmMember
	StorageVersion string // of the local database, such as "3.7.0"; empty while unknown
}

// hold counts the readers of one view. It is a value of its own so that the list of holds does not keep the
// views of long ago reachable.
type hold struct {
	refs atomic.Int64 // the stage's own while the view is the published one, and one per reader; never up from 0
	read atomic.Bool  // it has had a reader
	born time.Time
}

func (h *hold) acquire() bool {
	for {
		n := h.refs.Load()
		if n == 0 {
			return false
		}
		if h.refs.CompareAndSwap(n, n+1) {
			if !h.read.Load() { // readers on all processors share the line that a store would take
				h.read.Store(true)
			}
			return true
		}
	}
}

// Release gives the view back, once for each time it was acquired.
func (v *View) Release() {
	switch n := v.hold.refs.Add(-1); {
	case n == 0:
		if v.reader != nil {
			v.reader.Release()
		}
	case n < 0:
		panic("apply: view released more often than acquired")
	}
}

// published is where readers find the current view. Apply's goroutine sets and reclaims it, any number of readers
// acquire.
//
// While nobody reads, as on a follower or under writes alone, apply takes the view back before each batch: what it
// shares with the store may then change without being copied. Who wants to read meanwhile gets the next view after
// the entry that is being applied. Two rules follow:
//
//  1. Within a batch, apply calls share (long in its core) before anything that may be slow, such as logging or deleting
//     a range. That publishes a view and releases renewal.
//  2. Callbacks such as Applied, Awaited and PrevWanted must not call View. That would deadlock apply, but only while
//     nobody else reads.
type published struct {
	current atomic.Pointer[View]
	closed  atomic.Bool
	renewal sync.RWMutex // apply holds it while the view is reclaimed, a reader while it acquires the next
	waiting atomic.Int32 // readers that found the view reclaimed

	// Owned by apply's goroutine.
	reclaimed bool
	shared    bool // somebody may still read an earlier view of the same index
	unread    int  // how many views in a row had no reader
	unreadMin int  // before one is reclaimed

	mu    sync.Mutex // guards holds: appended by apply, read for the metric
	holds []*hold    // of views that may still have readers, oldest first
}

// reclaim takes the published view back, if readers can do without; false leaves it to them.
//
// Readers then wait for apply, so it keeps a view through which apply might wait for a remap. The remap waits for every
// read transaction, and a reader may hold one.
func (p *published) reclaim() bool {
	v := p.current.Load()
	hold := v.hold
	if p.shared || hold.read.Load() {
		p.unread = 0
		return false
	}
	if p.unread++; p.unread < p.unreadMin || v.reader.Promised() || !p.renewal.TryLock() {
		return false
	}
	if !hold.refs.CompareAndSwap(1, 0) { // a reader came first
		p.renewal.Unlock()
		return false
	}
	p.reclaimed = true
	return true
}

// acquire returns the published view, or the next one if apply has reclaimed it.
func (p *published) acquire() *View {
	if v := p.current.Load(); !p.closed.Load() && v.hold.acquire() {
		return v
	}
	p.waiting.Add(1)
	defer p.waiting.Add(-1)
	p.renewal.RLock()
	defer p.renewal.RUnlock()
	return p.latest()
}

// latest acquires the published view while it cannot be reclaimed. The stage's own reference may fall between the
// load and the acquisition, but only when a newer view is already in its place, or at close. A caller after that,
// such as a last scrape of the metrics, gets the last tables and revision, and an error for every read of keys.
func (p *published) latest() *View {
	for {
		v := p.current.Load()
		if p.closed.Load() {
			return v.ended()
		}
		if v.hold.acquire() {
			return v
		}
	}
}

// ended returns a copy of v that does not hold the database and refuses reads of keys. It has one reference.
func (v *View) ended() *View {
	e := *v
	e.KV, e.reader, e.hold = v.KV.Ended(), nil, &hold{born: v.hold.born}
	e.hold.refs.Store(1)
	return &e
}

// close gives the published view back.
func (p *published) close() {
	if v := p.current.Load(); v != nil && !p.closed.Swap(true) {
		v.Release()
	}
}

// end puts a view that refuses to be read in the place of a reclaimed one.
func (p *published) end() { p.set(p.current.Load().ended()) }

// set publishes v, whose first reference passes to p, and drops the view before.
func (p *published) set(v *View) {
	p.mu.Lock()
	if len(p.holds) >= 2*holdsKept {
		p.holds = pruned(p.holds)
	}
	for len(p.holds) > 0 && p.holds[0].refs.Load() == 0 {
		p.holds = p.holds[1:]
	}
	p.holds = append(p.holds, v.hold)
	p.mu.Unlock()
	old := p.current.Swap(v)
	switch {
	case p.reclaimed:
		p.reclaimed = false
		old.reader.Release()
		p.renewal.Unlock()
	case old != nil:
		old.Release()
		p.shared = v.KV.SameIndex(old.KV) && (p.shared || old.hold.refs.Load() > 0)
	}
}

// holdsKept is how many holds may pile up behind one that is still held before the released ones are dropped.
const holdsKept = 1024

func pruned(holds []*hold) []*hold {
	kept := make([]*hold, 0, holdsKept)
	for _, h := range holds {
		if h.refs.Load() > 0 {
			kept = append(kept, h)
		}
	}
	return kept
}

// oldest returns how long ago the oldest view was published that still has a reader. The published view itself
// counts only once it has a reader beside the stage.
func (p *published) oldest(now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, h := range p.holds {
		own := int64(0)
		if i == len(p.holds)-1 {
			own = 1
		}
		if h.refs.Load() > own {
			return now.Sub(h.born)
		}
	}
	return 0
}
