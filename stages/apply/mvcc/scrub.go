package mvcc

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"runtime"
	"slices"

	"sluice/internal/changed"
	"sluice/stages/apply/backend"
	"sluice/stages/wire"
)

// recordOverheadBytes is added to the size of each record in a slice, so that small records count for their CPU cost.
const recordOverheadBytes = 64

// Position is the start of a slice of bucket key. The zero Position is the start of a pass over the bucket.
type Position struct {
	Revision int64  `json:"revision"`
	Sub      uint32 `json:"sub"`
	// Last is the main revision at which the pass ends. Without it, a pass would never catch up with fast writers.
	Last int64 `json:"last"`
}

// Before reports whether p precedes o in the bucket.
func (p Position) Before(o Position) bool { return p.record().compare(o.record()) < 0 }

func (p Position) record() revision { return revision{p.Revision, p.Sub} }

// SliceDigest summarizes a slice. Stores that have applied the same entries have equal digests, whatever the progress
// of their compactions.
type SliceDigest struct {
	Revision        int64    `json:"revision"`
	CompactRevision int64    `json:"compactRevision"` // 0 before any compaction
	Hash            uint32   `json:"hash"`
	Bytes           int64    `json:"bytes"`
	Next            Position `json:"next"` // zero at the end of the pass
}

// CheckSlice hashes about bytesMax of records, starting at from, and checks them against the index and the value
// cache. It skips the records that no read can reach, and the tombstones at the compaction revision, which some etcd
// releases delete. r must show the same state as the view's reader; see backend.Snapshot.Probe.
func (v *View) CheckSlice(r backend.Reader, from Position, bytesMax int64) (d SliceDigest, err error) {
	defer runtime.KeepAlive(v) // the value cache's memory is reused once no view can reach it
	d = SliceDigest{Revision: v.rev, CompactRevision: max(v.compactRev, 0)}
	last := v.rev
	if from != (Position{}) {
		last = min(last, from.Last)
	}
	begin, end := from.record(), revision{main: last + 1}
	order := sequenceAt(begin, v.compactRev)
	compacted := 0 // records that are hashed although they are not above the compaction revision
	var changedValue error
	r.Scan(backend.Key, begin.append(nil), end.append(nil), func(key, value []byte) bool {
		var rev revision
		var readable bool
		rev, readable, err = v.checkStored(key, value, &order)
		if errors.Is(err, changed.Err) { // the scan continues, to find all of them
			changedValue, err = cmp.Or(changedValue, err), nil
		}
		if err != nil || !readable {
			return err == nil
		}
		if d.Bytes >= bytesMax {
			d.Next = Position{Revision: rev.main, Sub: rev.number(), Last: last}
			return false
		}
		if rev.main <= v.compactRev {
			compacted++
		}
		d.Bytes += int64(len(value)) + recordOverheadBytes
		d.Hash = crc32.Update(crc32.Update(d.Hash, castagnoli, key), castagnoli, value)
		return true
	})
	switch {
	case err != nil || changedValue != nil:
		return d, cmp.Or(err, changedValue)
	case d.Next != Position{}:
		end = d.Next.record()
	case begin.main <= last:
		if err := order.reached(last); err != nil {
			return d, err
		}
	}
	if want := v.countCompacted(begin, end); compacted != want {
		return d, fmt.Errorf("revisions %d to %d have %d records that outlive the compaction, but the index has %d",
			begin.main, end.main, compacted, want)
	}
	return d, nil
}

// sequenceAt returns the sequence of a scan that starts at the record first.
func sequenceAt(first revision, compactRev int64) sequence {
	s := sequenceAfter(compactRev)
	switch {
	case first.main <= s.floor:
	case first.number() == 0:
		s.last = revision{main: first.main - 1}
	default:
		s.last = revision{first.main, first.number() - 1}
	}
	return s
}

// checkStored checks one key and value of bucket key, and reports whether a read can reach the record.
func (v *View) checkStored(key, value []byte, order *sequence) (rev revision, readable bool, err error) {
	var kv wire.KeyValue
	if rev, kv, err = readRecord(key, value); err == nil {
		err = order.add(rev, value)
	}
	if err != nil {
		return rev, false, err
	}
	p := v.tree.page(kv.Key)
	i, found := p.find(kv.Key)
	var indexed record
	switch {
	case rev.main <= v.compactRev:
		if found {
			indexed, found = p.survivor(i, v.compactRev)
		}
		if !found || indexed.revision() != rev {
			return rev, false, nil // if damage hides a survivor, countCompacted misses it
		}
	case found:
		indexed, found = p.lookUp(i, rev)
	}
	switch {
	case !found:
		return rev, false, recordError(rev, "is not in the index")
	case rev.deleted():
		return rev, true, nil
	}
	e := p.entry(i)
	if int(indexed.size) != len(value) || e.revision() == rev && !e.matches(&kv, len(value)) {
		return rev, false, recordError(rev, "differs from the index")
	}
	if sum := sumOf(key, value); sum != indexed.sum {
		return rev, false, v.report(kv.Key, indexed, sum)
	}
	if cached := v.cached(e); e.revision() == rev && cached != nil && !bytes.Equal(cached, value) {
		return rev, false, recordError(rev, "differs from the value cache")
	}
	return rev, true, nil
}

// survivor returns the record of entry i that a read at compactRev sees. The empty record that a restore with a bumped
// revision leaves does not count: no request can read it.
func (p *page) survivor(i int, compactRev int64) (record, bool) {
	r, _, ok := p.at(i, compactRev)
	return r, ok && r.size > 0
}

// lookUp returns record rev of entry i.
func (p *page) lookUp(i int, rev revision) (record, bool) {
	if e := p.entry(i); e.revision() == rev {
		return e.record(), true
	}
	past := p.past(i)
	n, ok := slices.BinarySearchFunc(past, rev, func(r record, rev revision) int { return r.revision().compare(rev) })
	if !ok {
		return record{}, false
	}
	return past[n], past[n].revision() == rev
}

// countCompacted counts the survivors in [begin, end). Their revisions have gaps, so only the index can tell that one
// is missing.
func (v *View) countCompacted(begin, end revision) (n int) {
	if begin.main > v.compactRev {
		return 0
	}
	v.tree.Ascend(func(it item) bool {
		if it.page.sum.highest < begin.main {
			return true
		}
		for i := range it.page.ents {
			r, ok := it.page.survivor(i, v.compactRev)
			if ok && r.revision().compare(begin) >= 0 && r.revision().compare(end) < 0 {
				n++
			}
		}
		return true
	})
	return n
}
