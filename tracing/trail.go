package tracing

import (
	"math"
	"sort"
	"sync"
	"time"
	"unsafe"
)

// Trail is the newest stamps of one kind, found again by what they were about: the log index, revision or number of
// a read round that lies in their First to Last. Any goroutine may record and look, but mostly one records. A nil Trail
// records and finds nothing.
//
// It is bounded in bytes: the default of 1 MiB lasts for seconds at thousands of batches a second, and for minutes at
// a hundred. It grows as stamps arrive, but only until it reaches back 15 minutes.
type Trail struct {
	mu   sync.Mutex // guards all below: written by who records, read by who looks
	most int
	ring []Stamp
	next int // where the oldest stamp stands, once the ring is full
	run  int // how many of the newest follow on each other in First and Last: these need not be looked at one by one
}

// TrailBytes is what a Trail holds by default.
const TrailBytes = 1 << 20

// trailReach is the age at which a stamp is no reason to grow a Trail. Otherwise, a quiet one would grow for days.
const trailReach = 15 * time.Minute

// NewTrail returns a Trail of at most this many bytes, at least of one stamp; 0 means TrailBytes.
func NewTrail(bytes int) *Trail {
	if bytes == 0 {
		bytes = TrailBytes
	}
	return &Trail{most: max(bytes/int(unsafe.Sizeof(Stamp{})), 1)}
}

// Record adds a stamp in place of the oldest. One whose First is 0 is about nothing that could be looked for.
func (t *Trail) Record(st Stamp) {
	if t == nil || st.First == 0 {
		return
	}
	t.mu.Lock()
	if n := len(t.ring); n > 0 {
		if newest := t.at(n - 1); st.First < newest.First || st.Last < newest.Last {
			t.run = 0
		}
	}
	if n := len(t.ring); n == cap(t.ring) && n < t.most && (n == 0 || st.Out-t.at(0).Out < int64(trailReach)) {
		larger := make([]Stamp, 0, min(n+n/4+256, t.most))
		t.ring, t.next = append(append(larger, t.ring[t.next:]...), t.ring[:t.next]...), 0
	}
	t.run = min(t.run+1, cap(t.ring))
	if len(t.ring) < cap(t.ring) {
		t.ring = append(t.ring, st)
	} else {
		t.ring[t.next] = st
		t.next = (t.next + 1) % len(t.ring)
	}
	t.mu.Unlock()
}

// Find returns the newest stamp that key, which is not 0, lies in.
func (t *Trail) Find(key uint64) (found Stamp, ok bool) {
	t.Each(key, func(st Stamp) bool {
		found, ok = st, true
		return false
	})
	return found, ok
}

// Newest returns the latest stamp, or a zero one.
func (t *Trail) Newest() (found Stamp) {
	t.Backward(func(st *Stamp) bool {
		found = *st
		return false
	})
	return found
}

// Backward calls fn with every stamp, the newest first, until fn returns false. The recorder waits meanwhile.
func (t *Trail) Backward(fn func(*Stamp) bool) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := len(t.ring) - 1; i >= 0; i-- {
		if !fn(t.at(i)) {
			return
		}
	}
}

// TermBegan returns the time of the first stamp of a term or a later one, which bounds a search for it.
func (t *Trail) TermBegan(term uint64) int64 {
	if t != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		if i := sort.Search(len(t.ring), func(i int) bool { return t.at(i).Term >= term }); i < len(t.ring) {
			return t.at(i).Out
		}
	}
	return math.MaxInt64
}

// at is the i-th stamp, the oldest first. mu is held.
func (t *Trail) at(i int) *Stamp {
	if i += t.next; i >= len(t.ring) {
		i -= len(t.ring)
	}
	return &t.ring[i]
}

// Each calls fn with the stamps that key, which is not 0, lies in, the newest first, until fn returns false. fn must
// be short: the recorder waits for it.
func (t *Trail) Each(key uint64, fn func(Stamp) bool) { t.EachSince(key, math.MinInt64, fn) }

// EachSince is Each of the stamps whose Out is at least since, in a trail that one goroutine records: it comes in that order.
func (t *Trail) EachSince(key uint64, since int64, fn func(Stamp) bool) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	n := len(t.ring)
	ordered := n - t.run // the first of the newest that are in order
	end := ordered + sort.Search(t.run, func(i int) bool { return t.at(ordered+i).First > key })
	for i := end - 1; i >= 0; i-- {
		switch st := t.at(i); {
		case st.Out < since:
			return
		case i >= ordered && st.Last < key:
			i = ordered // the other ordered stamps also end before key
		case st.First <= key && key <= st.Last && !fn(*st):
			return
		}
	}
}

// Trails are those of one member. A nil one is not recorded. All times are Clock's.
type Trails struct {
	Append  *Trail // replicate: entries put into this member's log. In: the turn began, Out: handed to persist and peers. Peer: the leader they came from, 0 on the leader
	Persist *Trail // persist: entries made durable. In: taken, Out: acknowledged; Write and Sync lie in between
	Commit  *Trail // replicate: indexes that this member learned to be committed. In: the last one before, Out: now. Sync: the wait until a membership change's commit was durable. Bytes: not 0 if they went to apply before the local sync. Peer: the leader, if this follower committed them on its announcement
	// Ack is of replicate on a leader: a follower, Peer, says that it has stored what it had not at its last ack. In:
	// the last message of any kind from it before, Out: this one. Write: the longest time in which nothing came from it
	// since its last ack, Sync: how long that had been over at Out.
	Ack    *Trail
	Apply  *Trail // apply: committed entries applied. In: taken, Out: results and events handed on
	Flush  *Trail // backend: Last is the index that a commit of the database made durable. First is 1: it covers all before. Sync: pages written and waited for, Write: all before that
	Round  *Trail // replicate: First and Last are the number of a read round. In: asked of raft here, Out: its index confirmed. Peer: who asked, 0 this member. Sync: how long the index waited for its commit
	Watch  *Trail // watch: First to Last are revisions. In: events taken, Out: handed to the streams
	Sent   *Trail // watch streams: First to Last are revisions. In: queued for the stream, Out: given to the transport
	Expire *Trail // expire: First and Last are a lease id. In: it ran out, Out: the revocation left
	// Heartbeat is of replicate on a follower: First to Last number the heartbeats of Term that asked for read rounds.
	// In: the turn began, Out: the answers were handed to the leader's queue. Peer: the leader.
	Heartbeat *Trail
	// HeldBack is of replicate on a follower: from In to Out no entries came, while its disk was so far behind that the
	// leader may have stopped sending. First and Last are 1.
	HeldBack *Trail
	// Leader is of replicate: from Out on, this member was in Term and knew the leader Peer, or none. First and Last are 1.
	Leader *Trail
	// Revisions is recorded by apply, for sampled entries only.
	Revisions *Revisions
	// Leases is recorded on the leader, for requests that followers forward.
	Leases *Leases
	// Entries is recorded by replicate, for this member's requests.
	Entries *Entries
}

// NewTrails returns a full set, each of at most this many bytes; 0 means TrailBytes.
func NewTrails(bytes int) *Trails {
	t := func() *Trail { return NewTrail(bytes) }
	return &Trails{
		Append: t(), Persist: t(), Commit: t(), Ack: t(), Apply: t(), Flush: t(), Round: t(), Watch: t(), Sent: t(), Expire: t(),
		Heartbeat: t(), HeldBack: t(), Leader: t(), Revisions: (*Revisions)(t()), Leases: (*Leases)(t()),
		Entries: &Entries{},
	}
}

// Bytes returns the memory that the ring buffers have taken so far.
func (t *Trails) Bytes() (sum int64) {
	for _, trail := range [...]*Trail{
		t.Append, t.Persist, t.Commit, t.Ack, t.Apply, t.Flush, t.Round, t.Watch, t.Sent, t.Expire, t.Heartbeat,
		t.HeldBack, t.Leader, (*Trail)(t.Revisions), (*Trail)(t.Leases),
	} {
		if trail != nil {
			trail.mu.Lock()
			sum += int64(cap(trail.ring)) * int64(unsafe.Sizeof(Stamp{}))
			trail.mu.Unlock()
		}
	}
	return sum
}
