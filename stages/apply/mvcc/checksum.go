package mvcc

import (
	"bytes"
	"cmp"
	"runtime/debug"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/internal/changed"
	"sluice/stages/apply/backend"
)

// The index holds the checksum of every record, and each value that comes from the file is compared with it. A read of
// a changed value fails. A write must have the same effect on every member, so it is always carried out, and fails
// only if its response needs the value.

// fetch reads record r of key from the backend. newest is the key's entry. If the value has changed, fetch reports
// that, and returns the stored bytes with a changed.Value as the error.
func (st *state) fetch(key []byte, r record, newest *entry) ([]byte, error) {
	stored := r.revision().append(make([]byte, 0, tombstoneBytes))
	value := st.stored(r.revision(), stored)
	sum := sumOf(stored, value)
	if sum == r.sum && len(value) == int(r.size) && value != nil {
		return value, nil
	}
	st.checkShape(key, r, newest, value)
	return value, st.report(key, r, sum)
}

// report tells the observer that record r of key has the checksum found.
func (st *state) report(key []byte, r record, found uint32) changed.Value {
	v := changed.Value{Key: bytes.Clone(key), Revision: r.main, Sub: r.sub, Written: r.sum, Found: found}
	st.observer.Found(v)
	return v
}

// failResponse gives up the response if err is not nil. In a View it panics, for catchChanged. In the Store, the write
// continues, and its result takes the error.
func (st *state) failResponse(err error) {
	switch {
	case err == nil:
	case st.writing:
		st.unanswerable = cmp.Or(st.unanswerable, err)
	default:
		panic(err)
	}
}

// catchChanged turns the panic of failResponse into *err. Defer it before backend.Catch.
func catchChanged(err *error) {
	switch p := recover().(type) {
	case nil:
	case changed.Value:
		*err = p
	default:
		panic(p)
	}
}

// respond ends a write whose response is body.
func (s *Store) respond(body []byte) (Result, error) {
	err := s.unanswerable
	if err != nil {
		body = nil
	}
	return s.end(body), err
}

// compareValue returns the order of f's value and want, for a compare that asks for result.
//
// If the value has changed, the checksum still tells whether it was equal to want. Only an order cannot be known.
func (st *state) compareValue(f *found, want []byte, result pb.Compare_CompareResult) int {
	b, err := st.tryValue(f)
	order := bytes.Compare(recordValue(b), want)
	if err == nil {
		return order
	}
	if st.writing && (result == pb.Compare_EQUAL || result == pb.Compare_NOT_EQUAL) {
		kv := st.fields(f)
		kv.Key, kv.Value = f.key(), want
		if kv.Size() == int(f.size) && sumOf(f.revision().append(nil), kv.Append(nil)) == f.sum {
			return 0
		}
		return 1
	}
	st.failResponse(err)
	st.observer.Decided(err.(changed.Value))
	return order
}

// writtenSums returns the original checksums of the known changed values, by the record and its present checksum. A
// start would otherwise accept the changed bytes as the value.
func writtenSums(known []changed.Value) map[record]uint32 {
	sums := make(map[record]uint32, len(known))
	for _, v := range known {
		sums[record{main: v.Revision, sub: v.Sub, sum: v.Found}] = v.Written
	}
	return sums
}

// puts returns the puts of key with main revision rev that a read or a watcher can still reach, and the key's
// entry. A transaction can put a key more than once.
func (st *state) puts(key []byte, rev int64, to []record) ([]record, *entry) {
	p := st.tree.page(key)
	i, ok := p.find(key)
	if !ok {
		return to, nil
	}
	e, past := p.entry(i), p.past(i)
	if rev <= st.compactRev {
		if r, ok := p.survivor(i, st.compactRev); ok && r.main == rev {
			to = append(to, r)
		}
		return to, e
	}
	first, _ := slices.BinarySearchFunc(past, rev, func(r record, rev int64) int { return cmp.Compare(r.main, rev) })
	for ; first < len(past) && past[first].main == rev; first++ {
		to = append(to, past[first])
	}
	if e.main == rev {
		to = append(to, e.record())
	}
	return slices.DeleteFunc(to, record.deleted), e
}

// CheckValue returns an error if the put of key at main revision rev has changed since it was written or loaded. A
// record that no read can reach passes. encoded is the record as History gave it, or nil to check the backend.
func (v *View) CheckValue(key []byte, rev int64, encoded []byte) (err error) {
	defer backend.Catch(v.reader, &err, debug.SetPanicOnFault(true))
	if v.ended {
		return ErrEnded
	}
	records, e := v.puts(key, rev, make([]record, 0, 1))
	for _, r := range records {
		if encoded != nil && sumOf(r.revision().append(make([]byte, 0, revisionBytes)), encoded) == r.sum {
			return nil
		}
	}
	if encoded != nil && len(records) == 0 && rev > v.compactRev { // its key has changed
		return recordError(revision{main: rev}, "is not in the index")
	}
	// encoded may be another put of the same transaction, so the backend decides.
	for _, r := range records {
		_, failure := v.fetch(key, r, e)
		err = cmp.Or(err, failure)
	}
	return err
}
