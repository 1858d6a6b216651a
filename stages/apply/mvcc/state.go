package mvcc

import (
	"fmt"
	"slices"

	"sluice/internal/changed"
	"sluice/stages/apply/backend"
	"sluice/stages/wire"
)

// state is what a read needs. A View holds one that never changes, the Store the one that it changes.
type state struct {
	tree       *tree
	table      []*block       // the slabs of the newest values
	reader     backend.Reader // everything up to the last Publish
	recent     []recent       // the Store's only: what it has written since then
	rev        int64
	compactRev int64 // -1 before any compaction
	live       int64 // keys that are not deleted
	ended      bool  // see Ended
	strayed    bool  // see CompactionStrayed
	hashes     []compactionHash

	observer     changed.Observer
	writing      bool  // this is the Store's state
	unanswerable error // the Store's only: the running write's response needs a changed value

	readMax, changeMax int // at most readBytesMax and changeBytesMax
}

// recent is a record written since the last Publish.
type recent struct {
	revision
	value []byte
}

// View is the store at one moment. Any number of goroutines may read it, for as long as the backend.Reader
// that it was published with is valid; the bytes it returns are valid for as long, if the view is reachable.
type View struct {
	state
	metrics *Metrics
}

// Ended returns a view in v's place, of a store that has failed amid a change after it had reclaimed v: its numbers
// are v's, and every read is refused with ErrEnded.
func (v *View) Ended() *View {
	e := &View{state: state{
		tree: newTree(), reader: v.reader, rev: v.rev, compactRev: v.compactRev, live: v.live, ended: true,
	}, metrics: v.metrics}
	e.tree.put(&page{})
	return e
}

// SameIndex says whether no key has changed between v and o.
func (v *View) SameIndex(o *View) bool { return v.tree == o.tree }

// Revision returns the store's main revision.
func (v *View) Revision() int64 { return v.rev }

// CompactRevision returns the last compaction revision, -1 before any. Reads below it are refused.
func (v *View) CompactRevision() int64 { return v.compactRev }

// Keys returns the number of live keys.
func (v *View) Keys() int64 { return v.live }

// check resolves a requested revision: 0 and below mean the current one, as in etcd's Range.
// Future is tested before compacted.
func (st *state) check(rev int64) error {
	switch {
	case st.ended:
		return ErrEnded
	case rev <= 0:
		return nil
	case rev > st.rev:
		return ErrFutureRev
	case rev < st.compactRev:
		return ErrCompacted
	}
	return nil
}

// at returns the revision to read at for a requested one that check has passed.
func (st *state) at(rev int64) int64 {
	if rev <= 0 {
		return newest
	}
	return rev
}

// Get returns the encoded mvccpb.KeyValue of key at main revision rev, 0 for the current one. It finds
// nothing at a revision that is in the future or was compacted, or if the value has changed in the file. It panics on
// other damage: call it under backend.Guard.
func (v *View) Get(key []byte, rev int64) (kv []byte, ok bool) {
	if v.check(rev) != nil {
		return nil, false
	}
	p := v.tree.page(key)
	i, ok := p.find(key)
	if !ok {
		return nil, false
	}
	r, own, ok := p.at(i, v.at(rev))
	if !ok {
		return nil, false
	}
	if own {
		if kv := v.cached(p.entry(i)); kv != nil {
			return kv, true
		}
	}
	v.preload(r)
	kv, err := v.fetch(key, r, p.entry(i))
	if err != nil {
		return nil, false
	}
	return kv, true
}

// cached returns the newest record of e from its slab, nil when it is not in memory.
func (st *state) cached(e *entry) []byte {
	if e.slab == noSlab {
		return nil
	}
	return st.table[e.slab].mem[e.valueAt : e.valueAt+e.size : e.valueAt+e.size]
}

// value returns the encoded record of f for a response.
func (st *state) value(f *found) []byte {
	b, err := st.tryValue(f)
	st.failResponse(err)
	return b
}

// tryValue returns the encoded record of f, and the error of fetch.
func (st *state) tryValue(f *found) ([]byte, error) {
	if f.newest {
		if b := st.cached(f.entry()); b != nil {
			return b, nil
		}
	}
	return st.fetch(f.key(), f.record, f.entry())
}

// stored reads record r from the backend, where it has the given key, or from what has been written since the last
// Publish. It returns nil if the record is absent.
func (st *state) stored(r revision, key []byte) []byte {
	if n := len(st.recent); n > 0 && st.recent[0].compare(r) <= 0 {
		i, ok := slices.BinarySearchFunc(st.recent, r, func(a recent, r revision) int { return a.compare(r) })
		if ok {
			return st.recent[i].value
		}
	}
	return st.reader.Get(backend.Key, key)
}

// fields returns the numbers of f's record: from the entry, or by decoding an older record.
func (st *state) fields(f *found) (kv wire.KeyValue) {
	if f.newest {
		e := f.entry()
		return wire.KeyValue{CreateRevision: e.create, ModRevision: e.main, Version: e.version, Lease: e.lease}
	}
	st.abort(kv.Decode(st.value(f)))
	return kv
}

func panicNumbers(what string, a, b int64) { panic(fmt.Sprintf("mvcc: %s: %d, %d", what, a, b)) }
