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
	check := v.beginSlice(from, bytesMax)
	var rec storedRecord
	r.Scan(backend.Key, check.begin.append(nil), check.end.append(nil), func(key, value []byte) bool {
		check.err = rec.read(key, value)
		if check.err == nil && check.add(&rec) {
			d.Hash = crc32.Update(crc32.Update(d.Hash, castagnoli, key), castagnoli, value)
		}
		return !check.stopped()
	})
	d.Bytes, d.Next = check.bytes, check.next
	return d, check.finish()
}

// sliceCheck compares the records of one slice, in order, with the index and the value cache of a view.
type sliceCheck struct {
	view       *View
	begin, end revision // end is the first revision after the pass
	bytesMax   int64

	order        sequence
	bytes        int64
	compacted    int      // records that count although they are not above the compaction revision
	next         Position // set once the slice is full
	changedValue error    // the first; the check continues, to find all of them
	err          error    // any other difference
}

func (v *View) beginSlice(from Position, bytesMax int64) *sliceCheck {
	last := v.rev
	if from != (Position{}) {
		last = min(last, from.Last)
	}
	return &sliceCheck{
		view: v, begin: from.record(), end: revision{main: last + 1}, bytesMax: bytesMax,
		order: sequenceAt(from.record(), v.compactRev),
	}
}

// add checks the next record, and reports whether it counts for the slice. The first one that does not fit is checked
// too, and becomes the start of the next slice.
func (c *sliceCheck) add(rec *storedRecord) bool {
	c.err = c.order.add(rec.rev, rec.value)
	if c.err != nil {
		return false
	}
	readable, err := c.view.checkStored(rec)
	switch {
	case errors.Is(err, changed.Err):
		c.changedValue = cmp.Or(c.changedValue, err)
		return false
	case err != nil || !readable:
		c.err = err
		return false
	case c.bytes >= c.bytesMax:
		c.next = Position{Revision: rec.rev.main, Sub: rec.rev.number(), Last: c.end.main - 1}
		return false
	}
	if rec.rev.main <= c.view.compactRev {
		c.compacted++
	}
	c.bytes += int64(len(rec.value)) + recordOverheadBytes
	return true
}

// stopped reports whether the slice takes no more records.
func (c *sliceCheck) stopped() bool { return c.err != nil || c.next != Position{} }

// finish returns the difference that add has found, or else looks for missing records.
func (c *sliceCheck) finish() error {
	end := c.end
	switch {
	case c.err != nil || c.changedValue != nil:
		return cmp.Or(c.err, c.changedValue)
	case c.next != Position{}:
		end = c.next.record()
	case c.begin.main < end.main:
		if err := c.order.reached(end.main - 1); err != nil {
			return err
		}
	}
	if want := c.view.countCompacted(c.begin, end); c.compacted != want {
		return fmt.Errorf("revisions %d to %d have %d records that outlive the compaction, but the index has %d",
			c.begin.main, end.main, c.compacted, want)
	}
	return nil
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

// checkStored compares a record with the index and the value cache, and reports whether a read can reach it.
func (v *View) checkStored(rec *storedRecord) (readable bool, err error) {
	rev, kv, key, value := rec.rev, &rec.kv, rec.key, rec.value
	p := v.tree.page(kv.Key)
	i, found := p.find(kv.Key)
	var indexed record
	switch {
	case rev.main <= v.compactRev:
		if found {
			indexed, found = p.survivor(i, v.compactRev)
		}
		if !found || indexed.revision() != rev {
			return false, nil // if damage hides a survivor, countCompacted misses it
		}
	case found:
		indexed, found = p.lookUp(i, rev)
	}
	switch {
	case !found:
		return false, recordError(rev, "is not in the index")
	case rev.deleted():
		return true, nil
	}
	e := p.entry(i)
	if int(indexed.size) != len(value) || e.revision() == rev && !e.matches(kv, len(value)) {
		return false, recordError(rev, "differs from the index")
	}
	if sum := sumOf(key, value); sum != indexed.sum {
		return false, v.report(kv.Key, indexed, sum)
	}
	if cached := v.cached(e); e.revision() == rev && cached != nil && !bytes.Equal(cached, value) {
		return false, recordError(rev, "differs from the value cache")
	}
	return true, nil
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
