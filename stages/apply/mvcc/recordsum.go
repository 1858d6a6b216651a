package mvcc

import (
	"context"
	"runtime/debug"

	"sluice/internal/changed"
	"sluice/stages/apply/backend"
)

// The index's checksums are computed from the file at each start, so they cannot show damage from before it. The Store
// therefore keeps the sum, modulo 2^32, of the checksums of all records in the backend, tombstones included. It is
// committed with the records, and Load compares it. A mismatch does not say which record has changed.

// RecordSum returns the sum to commit with everything written so far. There is none while changed values are known:
// their list takes its place, so that deleting the list accepts them.
func (s *Store) RecordSum() backend.RecordSum {
	if len(s.observer.Known()) > 0 {
		return backend.RecordSum{}
	}
	return backend.RecordSum{Value: s.sum, Valid: true}
}

// compareSum tells the observer whether the loaded records and the tables of r have the sums that r has stored.
func (s *Store) compareSum(r backend.Reader) {
	auditor, ok := s.observer.(changed.Auditor)
	if stored := backend.StoredRecordSum(r); ok && stored.Valid {
		auditor.Summed(stored.Totals(r, s.sum))
	}
}

// VerifyWithSum is Verify for a file without a running member. It also reports whether the records or the tables
// differ from their stored sums.
func VerifyWithSum(ctx context.Context, r backend.Reader) (differs bool, err error) {
	var sum uint32
	if err := verify(ctx, r, func(rec *storedRecord) { sum += sumOf(rec.key, rec.value) }); err != nil {
		return false, err
	}
	stored := backend.StoredRecordSum(r)
	defer backend.Catch(r, &err, debug.SetPanicOnFault(true))
	return stored.Valid && stored.Value != sum || backend.TablesDiffer(r), nil
}

// MatchesSum reports whether r has a stored sum, and records that add up to it. They are then the records that a Store
// has checked in Load or has written itself, unless CompactionStrayed. That is known only once a compaction has ended,
// so the result is false during one. It decodes no value, and so costs a fraction of Verify.
//
// As at a start, changes of several records can cancel in the sum. The worst case is the same bit at the same distance
// from the end of two values, which cancels about once in ten thousand times.
func MatchesSum(ctx context.Context, r backend.Reader) (matches bool, err error) {
	defer backend.Catch(r, &err, debug.SetPanicOnFault(true))
	stored := backend.StoredRecordSum(r)
	finished, scheduled, err := compactionRevisions(r)
	if !stored.Valid || err != nil || scheduled > finished {
		return false, backend.Report(r, err)
	}
	var sum uint32
	var malformed error // a checksum does not show where the key ends
	backend.ScanRecords(r, "checking the database's records", func(key, value []byte) bool {
		sum += sumOf(key, value)
		_, malformed = readRevision(key)
		return malformed == nil && ctx.Err() == nil
	})
	return malformed == nil && sum == stored.Value, ctx.Err()
}

// CompactionStrayed reports whether a compaction since Load has deleted more or fewer puts than the index has dropped.
// The sum follows the deletes, so it cannot show that a needed record is gone.
func (v *View) CompactionStrayed() bool { return v.strayed }

// Deletion is a record that a compaction removes.
type Deletion struct {
	Key []byte // in the backend
	sum uint32 // of the bytes that were read
}

// putTally counts puts and adds up their checksums.
type putTally struct {
	count int
	sum   uint32
}

func (t *putTally) add(sum uint32) { t.count, t.sum = t.count+1, t.sum+sum }

// supersededPuts tallies the puts in the index that a compaction at rev forgets, but not the one at prev.
func supersededPuts(tree *tree, prev, rev int64) (t putTally) {
	tree.Ascend(func(it item) bool {
		p := it.page
		if len(p.pasts) == 0 && len(p.edits) == 0 {
			return true
		}
		for i := range p.ents {
			past := p.past(i)
			if len(past) == 0 {
				continue
			}
			for _, r := range past[p.unreachable(i, prev):p.unreachable(i, rev)] {
				if !r.deleted() {
					t.add(r.sum)
				}
			}
		}
		return true
	})
	return t
}

// sumCorrection returns what the sum lacks after the deletes of c. It is not zero if a deleted value had changed: the
// sum holds its original checksum, and the damage is gone now. The index's puts are a subset of the deleted ones, which
// may include some that another program's compaction has left.
func (c *Compaction) sumCorrection() uint32 {
	if c.deleted.count != c.indexed.count {
		return 0
	}
	return c.deleted.sum - c.indexed.sum
}
