package stamp

import (
	"math"
	"sort"
	"sync"
	"unsafe"
)

// Trail is a ring of recent stamps, looked up by a key between their First and Last: a log index, a revision or a
// read round. It is safe for concurrent use. A nil Trail records and finds nothing.
//
// It is bounded in bytes and grows on demand. The default covers seconds at thousands of batches per second, and
// minutes at a hundred.
type Trail struct {
	mu   sync.Mutex // guards the fields below
	most int
	ring []Stamp
	next int // position of the oldest stamp once the ring is full
	run  int // length of the newest run that is sorted by First and Last, which allows a binary search
}

// TrailBytes is the default size of a Trail.
const TrailBytes = 1 << 20

// NewTrail returns a Trail of at most this many bytes, with room for at least one stamp; 0 means TrailBytes.
func NewTrail(bytes int) *Trail {
	if bytes == 0 {
		bytes = TrailBytes
	}
	return &Trail{most: max(bytes/int(unsafe.Sizeof(Stamp{})), 1)}
}

// Record adds a stamp, replacing the oldest if the ring is full. It ignores a stamp whose First is 0.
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
	t.run = min(t.run+1, t.most)
	if len(t.ring) < t.most {
		t.ring = append(t.ring, st)
	} else {
		t.ring[t.next] = st
		t.next = (t.next + 1) % t.most
	}
	t.mu.Unlock()
}

// Find returns the newest stamp that covers key, which must not be 0.
func (t *Trail) Find(key uint64) (found Stamp, ok bool) {
	t.Each(key, func(st Stamp) bool {
		found, ok = st, true
		return false
	})
	return found, ok
}

// at is the i-th stamp, the oldest first. mu is held.
func (t *Trail) at(i int) *Stamp {
	if i += t.next; i >= len(t.ring) {
		i -= len(t.ring)
	}
	return &t.ring[i]
}

// Each calls fn for the stamps that cover key, newest first, until fn returns false. key must not be 0.
// fn must return quickly because it blocks Record.
func (t *Trail) Each(key uint64, fn func(Stamp) bool) { t.EachSince(key, math.MinInt64, fn) }

// EachSince is like Each, but stops at the first stamp whose Out is before since. It needs stamps in time order,
// which holds when a single goroutine records.
func (t *Trail) EachSince(key uint64, since int64, fn func(Stamp) bool) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	n := len(t.ring)
	ordered := n - t.run // start of the sorted run
	begin := ordered + sort.Search(t.run, func(i int) bool { return t.at(ordered+i).Last >= key })
	end := ordered + sort.Search(t.run, func(i int) bool { return t.at(ordered+i).First > key })
	for i := end - 1; i >= 0; i-- {
		if i == begin-1 {
			i = ordered - 1 // the rest of the run ends before key
			if i < 0 {
				return
			}
		}
		st := t.at(i)
		if st.Out < since {
			return
		}
		if st.First <= key && key <= st.Last && !fn(*st) {
			return
		}
	}
}
