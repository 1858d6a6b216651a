package mvcc

import (
	"cmp"
	"fmt"
	"runtime/debug"

	"sluice/stages/apply/backend"
	"sluice/stages/wire"
)

// Load rebuilds the store from r, and tells l of every live key with a granted lease. r is read until the
// first Publish, and by Recall.
//
// The records are added to the index in bounded batches, so a start needs little memory besides the index. The values
// stay in the backend, where reads find them; Recall caches them after the start.
//
// Rule: contract/disk-and-peer.md 9.3 (revisions at boot) and 14.2 (records without a value).
func Load(r backend.Reader, w backend.Writer, cfg Config, l Leases) (_ *Store, err error) {
	defer backend.Catch(r, &err, debug.SetPanicOnFault(true))
	s := newStore(r, w, cfg, l)
	finished, scheduled, err := compactionRevisions(r)
	if err != nil {
		return nil, backend.Report(r, err)
	}
	s.compactRev = max(finished, scheduled)
	c := &s.compactions
	c.started, c.swept = finished, finished
	if scheduled > finished {
		// Some of its deletions may be done already, so its hash would be that of a half.
		c.due = append(c.due, compactionJob{prev: finished, rev: scheduled})
	}
	if err := s.replay(r); err != nil {
		return nil, backend.Report(r, err)
	}
	s.rev = max(s.rev, s.compactRev)
	s.compareSum(r)
	s.finishLoad()
	s.loadedFrom = r
	return s, nil
}

// metaRevision reads a compaction revision, -1 when there is none.
func metaRevision(r backend.Reader, key string) (int64, error) {
	b := r.Get(backend.Meta, []byte(key))
	if len(b) == 0 {
		return -1, nil
	}
	rev, err := readRevision(b)
	if err != nil {
		return 0, fmt.Errorf("read %s: %w", key, err)
	}
	return rev.main, nil
}

// replay checks every record of r and adds it to the empty index.
func (s *Store) replay(r backend.Reader) (err error) {
	s.place(&page{epoch: s.epoch})
	order := sequenceAfter(s.compactRev)
	written := writtenSums(s.observer.Known())
	l := loader{store: s, limit: loadRecordsMin}
	defer func() { _ = l.inserting.Wait() }() // damage can end the scan with a panic
	backend.ScanRecords(r, "building the key index", func(key, value []byte) bool {
		var rev revision
		var kv wire.KeyValue
		if rev, kv, err = readRecord(key, value); err == nil {
			err = order.add(rev, value)
		}
		if err == nil {
			e := entry{main: rev.main, sub: rev.sub}
			if rev.deleted() {
				s.sum += sumOf(key, value)
			} else {
				e.create, e.version, e.lease = kv.CreateRevision, kv.Version, kv.Lease
				e.size, e.sum = uint32(len(value)), sumOf(key, value)
				if sum, known := written[record{main: e.main, sub: e.sub, sum: e.sum}]; known {
					e.sum = sum
				}
				s.sum += e.sum
			}
			err = l.add(kv.Key, e)
		}
		return err == nil
	})
	return cmp.Or(l.finish(), err)
}

// anchoredMark in a loaded entry's valueAt says that the key's lineage is anchored. The field has no other meaning
// until the entry has a slab.
const anchoredMark = 1

// restore makes e the newest record of key, and reports whether it had one. A record without a value has the empty key,
// which no request can name: a restore with a bumped revision leaves one, and it stays for ever.
func (s *Store) restore(key []byte, e entry) (known bool, err error) {
	p, rev := s.page(key), e.revision()
	i, known := p.find(key)
	if rev.main > s.compactRev {
		var l lineage
		if known && p.entry(i).main > s.compactRev {
			old := p.entry(i)
			l = lineage{old.create, old.version, old.valueAt == anchoredMark}
		}
		if err := l.add(rev, e.create, e.version, s.compactRev); err != nil {
			return known, err
		}
		if l.anchored {
			e.valueAt = anchoredMark
		}
	}
	s.index(p, i, known, key, e)
	s.rev = max(s.rev, rev.main)
	return known, nil
}

// finishLoad counts the live keys, attaches them to their leases, and lists as many of their records as the value
// cache can hold. A lease that is not granted any more is no error.
func (s *Store) finishLoad() {
	room := s.slabs.bytesMax
	s.tree.Ascend(func(it item) bool {
		s.live += it.page.sum.live
		for i := range it.page.ents {
			e := &it.page.ents[i]
			if e.lease != 0 && s.leases.Exists(e.lease) {
				s.leases.Attach(e.lease, string(it.page.key(i)))
			}
			if room > 0 && !e.deleted() {
				room -= int64(e.size) + slabHeadBytes
				s.loaded = append(s.loaded, e.revision())
			}
		}
		return true
	})
}
