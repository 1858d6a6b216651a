package mvcc

import (
	"runtime/debug"

	"sluice/stages/apply/backend"
	"sluice/stages/wire"
)

// History calls fn for every change with from <= main revision <= to, in order, as an event, until fn
// returns false. The event is fn's for the call, its bytes for as long as the view is. Prev is not filled:
// PrevUnknown says that Get at Rev-1 would find it, if it has not been compacted. Pass a put to CheckValue before
// using its value.
//
// ErrCompacted: from is below the last compaction. At the compaction revision itself what the compaction
// leaves is delivered, deletions included.
//
// Rule: contract/client-api.md 7.3 and 7.4; tests/CASES.md BC-17.
func (v *View) History(from, to int64, fn func(ev *wire.Event) bool) (err error) {
	defer backend.Catch(v.reader, &err, debug.SetPanicOnFault(true))
	switch {
	case v.ended:
		return ErrEnded
	case from < v.compactRev:
		return ErrCompacted
	}
	to = min(to, v.rev)
	first, last := revision{main: max(from, 0)}.append(nil), revision{main: max(to+1, 0)}.append(nil)
	var ev wire.Event
	order, more := sequenceAfter(max(from-1, v.compactRev)), true
	v.reader.Scan(backend.Key, first, last, func(key, value []byte) bool {
		rev, kv, err := readRecord(key, value)
		v.abort(err)
		v.abort(order.add(rev, value))
		if len(value) == 0 {
			return true // what a restore with a bumped revision leaves as its mark
		}
		ev = storedEvent(rev, &kv, value)
		more = fn(&ev)
		return more
	})
	if more {
		v.abort(order.reached(to))
	}
	return nil
}

// storedEvent returns the event for the record at rev, given decoded and encoded.
func storedEvent(rev revision, kv *wire.KeyValue, value []byte) wire.Event {
	if rev.deleted() {
		gone := wire.KeyValue{Key: kv.Key, ModRevision: rev.main}
		value = gone.Append(make([]byte, 0, gone.Size()))
		return wire.Event{Type: wire.EventDelete, Key: kv.Key, Rev: rev.main, KV: value, PrevUnknown: true}
	}
	created := kv.CreateRevision == kv.ModRevision
	return wire.Event{Type: wire.EventPut, Key: kv.Key, Rev: rev.main, KV: value, Created: created, PrevUnknown: !created}
}
