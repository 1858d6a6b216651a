package mvcc

import (
	"hash/crc32"
	"slices"
	"sort"

	"sluice/stages/apply/backend"
)

// Keys of bucket meta that this package owns.
const (
	metaScheduled = "scheduledCompactRev"
	metaFinished  = "finishedCompactRev"
)

// compactions is what is still to be done for the compactions that are in force.
//
// A compaction has two halves. In the backend, a worker reads the records that no read can reach any more,
// and apply deletes them. In the index, SweepIndex forgets them page by page. The
// worker's keep set comes from the index as it was when the compaction was handed out, so the sweep never
// runs ahead of that: swept <= started.
type compactions struct {
	due       []compactionJob
	running   *Compaction
	published int64  // main revision of the last view, -1 before any
	started   int64  // revision of the last compaction handed out
	swept     int64  // the index holds nothing that this revision made unreachable
	sweeping  bool   // a sweep up to started is under way
	sweepAt   string // where it goes on
}

type compactionJob struct {
	prev, rev int64
	hashed    bool // its hash is worth keeping
}

// Compact forgets the history up to and including rev, keeping for each key the record that a read at rev
// would return. From now on reads below rev are refused; the deletion follows in steps.
//
// rev is a main revision. ErrCompacted: rev is not above the last compaction. ErrFutureRev: rev is above
// the current revision. Neither changes anything.
//
// Rule: contract/client-api.md 6.6; disk-and-peer.md 9.3.
func (s *Store) Compact(rev int64) error {
	if rev <= s.compactRev {
		return ErrCompacted
	}
	if rev > s.rev {
		return ErrFutureRev
	}
	s.compactions.due = append(s.compactions.due, compactionJob{prev: s.compactRev, rev: rev, hashed: true})
	s.compactRev = rev
	s.counts.ranges++ // etcd reads the revision for its response with a range
	s.w.Put(backend.Meta, []byte(metaScheduled), revision{main: rev}.append(nil))
	return nil
}

// NextCompaction returns the oldest compaction that is due, for a worker to carry out; nil when there is
// none, when one is running, or before the Publish that follows the Compact: what the compaction works on is
// the index of the last view.
func (s *Store) NextCompaction() *Compaction {
	c := &s.compactions
	if c.running != nil || len(c.due) == 0 || c.published < c.due[0].rev {
		return nil
	}
	s.part() // the worker reads the index for as long as it likes
	job := c.due[0]
	c.due = slices.Delete(c.due, 0, 1)
	readAll := s.compactionsReadAll || len(s.observer.Known()) > 0 // the index's checksums would hide the damage
	c.running = &Compaction{compactionJob: job, tree: s.published, readAll: readAll}
	c.started = job.rev
	return c.running
}

// CompactionDeletes removes records that Next has named.
func (s *Store) CompactionDeletes(deletes []Deletion) {
	for _, d := range deletes {
		s.w.Delete(backend.Key, d.Key)
		s.sum -= d.sum
	}
	if len(deletes) > 0 {
		s.metrics.CompactionKeys.Add(float64(len(deletes)))
	}
}

// FinishCompaction records that c is done: to be called with its last deletes.
func (s *Store) FinishCompaction(c *Compaction) {
	if c != s.compactions.running || !c.done {
		panicNumbers("finish of a compaction that is not running or not done", c.rev, s.compactions.started)
	}
	s.compactions.running = nil
	s.sum += c.sumCorrection()
	s.strayed = s.strayed || c.deleted.count != c.indexed.count
	s.w.Put(backend.Meta, []byte(metaFinished), revision{main: c.rev}.append(nil))
	if c.hashed {
		s.keepHash(compactionHash{hash: c.hash, prev: c.prev, rev: c.rev})
	}
}

// Compaction is one physical compaction, carried out by a worker: it calls Next with a fresh view until
// done, and sends the deletes of every call to apply, which gives them to CompactionDeletes and, after the
// last, calls FinishCompaction. The worker holds a view only during a call, so none pins the database.
type Compaction struct {
	compactionJob
	tree     *tree // until the keep set is built
	readAll  bool
	keep     []survivor // the records that stay, in order
	skipping bool       // the walk is in a run of survivors that need not be read
	met      int        // records of keep that the walk has passed
	fetched  int        // records of keep that prefetch has passed
	from     []byte     // the record to go on with
	hash     uint32
	scanned  int
	rewrites rewriteCost
	done     bool

	indexed, deleted putTally // the puts to delete by the index, and as they were read
}

// Revision returns the revision up to which c compacts.
func (c *Compaction) Revision() int64 { return c.rev }

// Hash returns the hash of what was compacted, once done. It is not what HashKV answers if the compaction
// was resumed after a restart.
func (c *Compaction) Hash() uint32 { return c.hash }

// Scanned returns how many records Next has read.
func (c *Compaction) Scanned() int { return c.scanned }

// Disturbed estimates the bytes of those records so far that stay near one that is deleted. The backend rewrites a whole
// leaf for a delete, so this is what the deletes cost in memory and on the disk.
func (c *Compaction) Disturbed() int64 { return c.rewrites.bytes }

// scanBytes is after how many bytes of records a call of Next ends: some tenths of a millisecond of hashing.
const scanBytes = 256 << 10

// Next looks at up to recordsMax more records, in order, fewer if they make scanBytes, and returns those to
// delete. v is any view from the one published with the compaction on; it shows the deletes of earlier calls or not.
//
// The hash of the compaction (disk-and-peer.md 10.2) is taken on the way: over the records before they are
// deleted, those left out that the previous compaction had already made unreachable. Long runs of records that stay are
// not read, so the reads follow the changes and not the size of the store.
func (c *Compaction) Next(v *View, recordsMax int) (deletes []Deletion, done bool) {
	if v.compactRev < c.rev {
		panicNumbers("compaction on a view from before it", c.rev, v.compactRev)
	}
	if c.done {
		return nil, true
	}
	if c.tree != nil {
		c.keep = survivors(c.tree, c.prev, c.rev, c.readAll)
		c.indexed = supersededPuts(c.tree, c.prev, c.rev)
		c.tree = nil
		c.hash = crc32.Update(0, castagnoli, []byte(backend.Key.String()))
		c.from = revision{}.append(nil)
	}
	c.rewrites.setPageBytes(pageBytesOf(v.reader))
	c.prefetch(v)
	last, bytes, disturbed := c.scanned+recordsMax, 0, c.Disturbed()
	for skipped := 0; !c.done && c.scanned < last && bytes < scanBytes && skipped < skipMax; {
		if c.skipping {
			skipped += c.skip(skipMax - skipped)
		} else {
			deletes, bytes = c.read(v, last, bytes, deletes)
		}
		if c.Disturbed()-disturbed >= scanBytes { // skipped records are not read, but can be rewritten
			break
		}
	}
	if c.done {
		c.keep = nil
	}
	return deletes, c.done
}

// read goes on until c.scanned is last, bytes is scanBytes, a run can be skipped, or the compaction is done.
func (c *Compaction) read(v *View, last, bytes int, deletes []Deletion) ([]Deletion, int) {
	ended := true
	v.reader.Scan(backend.Key, c.from, revision{main: c.rev + 1}.append(nil), func(key, value []byte) bool {
		rev, err := readRevision(key)
		kept := err == nil && c.keeps(rev)
		if c.skipping = kept && startsRun(c.keep[c.met:]); c.skipping || c.scanned == last || bytes >= scanBytes {
			c.from, ended = slices.Clone(key), false
			return false
		}
		bytes += len(value)
		_, _, err = readRecord(key, value)
		v.abort(err)
		c.scanned++
		if kept {
			c.rewrites.keep(len(value))
		} else {
			c.rewrites.remove()
			sum := sumOf(key, value)
			deletes = append(deletes, Deletion{slices.Clone(key), sum})
			if !rev.deleted() {
				c.deleted.add(sum)
			}
		}
		if hashed(rev, c.prev, kept || len(c.keep) == 0) {
			c.hash = crc32.Update(c.hash, castagnoli, key)
			c.hash = crc32.Update(c.hash, castagnoli, value)
		}
		return true
	})
	c.done = ended
	return deletes, bytes
}

// skip hashes up to limit records of a run from their checksums, and returns how many.
func (c *Compaction) skip(limit int) (n int) {
	for ; c.skipping && n < limit; n++ {
		s := c.keep[c.met]
		c.rewrites.keep(int(s.size))
		c.hash = appendSum(c.hash, s.sum, revisionBytes+s.size)
		c.met++
		c.skipping = c.met < len(c.keep) && c.keep[c.met].continuesRun()
	}
	last := c.keep[c.met-1]
	c.from = revision{last.main, last.sub + 1}.append(c.from[:0])
	return n
}

// keeps says whether rev is in the keep set. Revisions are asked for in order.
func (c *Compaction) keeps(rev revision) bool {
	for c.met < len(c.keep) && c.keep[c.met].revision().compare(rev) < 0 {
		c.met++
	}
	return c.met < len(c.keep) && c.keep[c.met].revision().compare(rev) == 0
}

// tombstonesOf appends the tombstones of entry i with main revision rev.
func (p *page) tombstonesOf(i int, rev int64, to []revision) []revision {
	e := p.entry(i)
	if e.main == rev && e.deleted() {
		to = append(to, e.revision())
	}
	past := p.past(i)
	for n := len(past) - 1; n >= 0 && past[n].main >= rev; n-- {
		if past[n].main == rev && past[n].deleted() {
			to = append(to, past[n].revision())
		}
	}
	return to
}

// SweepIndex forgets, in up to budget keys, what the last compaction handed out has made unreachable, and
// says whether nothing is left to do. Called by apply between batches.
func (s *Store) SweepIndex(budget int) (done bool) {
	c := &s.compactions
	if !c.sweeping {
		if c.swept >= c.started {
			return true
		}
		c.sweeping, c.swept, c.sweepAt = true, c.started, ""
	}
	s.part()
	var pages []*page
	more := false
	s.tree.ascendFrom(c.sweepAt, func(it item) bool {
		if budget <= 0 {
			c.sweepAt, more = it.low, true
			return false
		}
		// A page without old records costs a glance; its place in the budget is small but not nothing.
		p := it.page
		budget -= 1 + len(p.pasts) + len(p.edits) + int(p.tombs)
		pages = append(pages, p)
		return true
	})
	var before *page // the neighbour below, if it may be joined
	for _, p := range pages {
		before = s.sweep(before, p, c.swept)
	}
	c.sweeping = more
	return !more && c.swept >= c.started
}

// sweep cleans page p and returns the page that a following one could be joined to.
func (s *Store) sweep(before, p *page, rev int64) *page {
	if p.sweepable(rev) {
		clean := &page{
			low: p.low, epoch: s.epoch, keys: make([]byte, 0, len(p.keys)), ents: make([]entry, 0, len(p.ents)),
		}
		clean.sum.highest = p.sum.highest
		for i := range p.ents {
			clean.takeSwept(p, i, rev)
		}
		clean.history = clean.sumHistory(0, len(clean.ents))
		s.place(clean)
		p = clean
	}
	joined := before != nil && len(before.ents)+len(p.ents) <= pageKeysFill &&
		min(len(before.ents), len(p.ents)) < pageKeysMin
	if joined || before != nil && len(p.ents) == 0 {
		both := before.part(before.low, 0, len(before.ents), s.epoch)
		both.take(p, 0, len(p.ents))
		both.history += p.history
		s.tree.remove(p.low)
		s.place(both)
		return both
	}
	return p
}

// sweepable says whether a compaction at rev leaves less of p than there is.
func (p *page) sweepable(rev int64) bool {
	if len(p.pasts) == 0 && len(p.edits) == 0 && p.tombs == 0 {
		return false
	}
	for i := range p.ents {
		if e := p.entry(i); e.deleted() && e.main < rev || p.unreachable(i, rev) > 0 {
			return true
		}
	}
	return false
}

// unreachable returns how many of entry i's older records, from the oldest on, a compaction at rev forgets:
// those below the newest one at rev or, if that one is a tombstone of an earlier revision, it too.
func (p *page) unreachable(i int, rev int64) int {
	past := p.past(i)
	n := sort.Search(len(past), func(n int) bool { return past[n].main > rev })
	if p.entry(i).main <= rev {
		return n // all are older than the newest one, which stays or takes the key with it
	}
	if n > 0 && !(past[n-1].deleted() && past[n-1].main < rev) {
		n--
	}
	return n
}

// takeSwept appends entry i of o with what a compaction at rev leaves of it.
func (p *page) takeSwept(o *page, i int, rev int64) {
	if e := o.entry(i); e.deleted() && e.main < rev {
		return
	}
	p.take(o, i, i+1)
	if n := o.unreachable(i, rev); n > 0 {
		c := &p.ents[len(p.ents)-1]
		rest := o.past(i)[n:]
		if len(rest) == 0 {
			p.pasts = p.pasts[:len(p.pasts)-1]
			c.past = 0
			return
		}
		// A block of its own: the old one, mostly forgotten records, must not be kept by a slice of it.
		p.pasts[c.past-1] = slices.Clone(rest)
	}
}
