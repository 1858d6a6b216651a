package mvcc

import (
	"fmt"
	goruntime "runtime"
	"runtime/debug"
	"sync"

	"sluice/stages/apply/backend"
)

// Load rebuilds the store from r, and tells l of every live key with a granted lease. r is read until the
// first Publish, and by Recall.
//
// All records are read and decoded once, in intervals of revisions that the processors share out. Then each
// processor takes one interval of the keys, sorts its records, and builds its pages from left to right. The values
// stay in the backend, where reads find them; Recall brings them to memory once the start is over.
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
	recs, err := loadRecords(r, goruntime.GOMAXPROCS(0))
	if err == nil {
		err = checkSequence(recs, s.compactRev)
	}
	if err != nil {
		return nil, backend.Report(r, err)
	}
	if n := len(recs); n > 0 {
		last := recs[n-1].recs
		s.rev = max(s.rev, last[len(last)-1].main)
	}
	s.rev = max(s.rev, s.compactRev)
	if err := s.build(recs, goruntime.GOMAXPROCS(0)); err != nil {
		return nil, backend.Report(r, err)
	}
	if len(s.loaded) > 0 {
		s.loadedFrom, _ = r.(*backend.Snapshot)
	}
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

// loadRecord is a record as Load sorts it. Its value aliases the backend's memory.
type loadRecord struct {
	revision
	create, version, lease int64
	keyAt, keyBytes        uint32 // in the chunk's keys
	value                  []byte
}

func (r *loadRecord) record() record {
	if r.deleted() {
		return record{main: r.main, sub: r.sub}
	}
	return record{r.main, r.sub, uint32(len(r.value))}
}

// loadChunk is a piece of the records, in revision order, with their keys: read once and then needed many times,
// these do not stay spread over the file.
type loadChunk struct {
	recs []loadRecord // one at least, and at most scanChunk
	keys []byte
}

func (c *loadChunk) key(r *loadRecord) []byte { return c.keys[r.keyAt : r.keyAt+r.keyBytes] }

// add takes the record that value encodes. One without a value has the empty key, which no request can name: a
// restore with a bumped revision leaves one, and it stays for ever.
func (c *loadChunk) add(key, value []byte) error {
	rev, kv, err := readRecord(key, value)
	if err != nil {
		return err
	}
	c.recs = append(c.recs, loadRecord{
		revision: rev, create: kv.CreateRevision, version: kv.Version, lease: kv.Lease,
		keyAt: uint32(len(c.keys)), keyBytes: uint32(len(kv.Key)), value: value,
	})
	c.keys = append(c.keys, kv.Key...)
	return nil
}

// build makes the index from the records, in parallel parts.
func (s *Store) build(recs []*loadChunk, parts int) error {
	splits := splitters(recs, parts)
	parts = len(splits) + 1
	done := make([]*builder, parts)
	var wg sync.WaitGroup
	for n := range parts {
		b := &builder{parts: parts, recalls: s.slabs.bytesMax > 0, compactRev: s.compactRev}
		if n > 0 {
			b.from = splits[n-1]
		}
		if n < len(splits) {
			b.to = splits[n]
		}
		done[n] = b
		wg.Go(func() { b.build(recs) })
	}
	wg.Wait()
	for _, b := range done {
		if b.err != nil {
			return b.err
		}
		for _, p := range b.pages {
			s.tree.ReplaceOrInsert(item{p.low, p})
			s.live += p.sum.live
		}
		s.loaded = append(s.loaded, b.values...)
	}
	s.attachAll()
	return nil
}

// attachAll gives the leases their keys. A lease that is not granted any more is no error.
func (s *Store) attachAll() {
	s.tree.Ascend(func(it item) bool {
		for i := range it.page.ents {
			if e := &it.page.ents[i]; e.lease != 0 && s.leases.Exists(e.lease) {
				s.leases.Attach(e.lease, string(it.page.key(i)))
			}
		}
		return true
	})
}
