package wal

import (
	"errors"
	"fmt"
	"slices"

	"go.uber.org/zap"
)

// Recovery is a log that has been locked and read, but not modified. The caller checks it against the database and
// then calls Resume or Abandon.
//
// A power loss can drop any sectors written since the last sync, so unreadable records alone do not prove damage. The
// log is damaged if there is evidence that a sync of those records completed.
type Recovery struct {
	Contents Contents
	Snapshot Snapshot // Contents.Entries follow it
	Copied   bool     // the directory is a copy, possibly of a running member

	cfg      Config
	dec      *decoder // positioned after the last readable record
	torn     error    // why the next record is unreadable; nil at a zero length word or the end of the file
	dirtyEnd int64    // the offset after the last non-zero byte of the last segment
	remains  remains
	durable  position // according to the watermark
	lacking  bool     // this copy lacks records that the original had written
	tracked  bool     // the last readable record was written with TrackSyncs
}

// Recover reads the log after its newest committed snapshot record. hint is the likely snapshot: if it is right, the
// log is read only once. Damage that the log itself reveals is a *DamageError.
func Recover(c Config, hint Snapshot) (*Recovery, error) {
	c = c.filled()
	if r, err := recoverAt(c, hint); err == nil {
		r.skipSnapshotsAfterCopy()
		var ok bool
		r.Snapshot, ok = r.Contents.begin(hint)
		if ok {
			return r.checked()
		}
		r.Abandon()
	}
	snapshots, err := ValidSnapshots(c.Disk, c.Dir, c.Log)
	if err != nil {
		return nil, err
	}
	var at Snapshot
	if n := len(snapshots); n > 0 {
		at = snapshots[n-1]
	}
	r, err := recoverAt(c, at)
	if err != nil {
		return nil, err
	}
	return r.checked()
}

// recoverAt locks the log and reads it from a snapshot up to the last readable record.
func recoverAt(c Config, at Snapshot) (*Recovery, error) {
	segs, err := selectSegments(c.Disk, c.Dir, at.Index, true, c.Log)
	if err != nil {
		return nil, fmt.Errorf("open log %s: %w", c.Dir, err)
	}
	r := &Recovery{cfg: c, Snapshot: at}
	r.Contents, r.dec, err = readAll(segs, at)
	if isTorn(err) {
		r.torn, err = err, r.Contents.finish(segs)
	}
	if err != nil {
		closeSegments(segs)
		return nil, fmt.Errorf("open log %s: %w", c.Dir, err)
	}
	durable, found, copied := readWatermark(c, r.Contents.metadata)
	r.durable, r.tracked, r.Copied = durable, found && r.Contents.marked, copied
	return r, nil
}

func isTorn(err error) bool {
	var torn *tornError
	return errors.As(err, &torn)
}

// checked returns r, or abandons it if its tail is damaged.
func (r *Recovery) checked() (*Recovery, error) {
	if err := r.checkTail(); err != nil {
		r.Abandon()
		return nil, err
	}
	return r, nil
}

// staleWatermarkHint completes an error whose only evidence is the watermark. A shell glob misses the hidden file, so
// it can outlive its log. Some copies are not recognized as such.
const staleWatermarkHint = " according to " + watermarkName +
	" (delete that file only if the segments come from a restore, or the directory is a copy of a running member)"

// databaseAheadHint completes the error about a copy whose database is newer than its log.
const databaseAheadHint = " (this directory is a copy, and its log may have been copied before its database: " +
	"`sluice restore member/snap/db --skip-hash-check` creates a new cluster from that database)"

// checkTail looks in the log's directory for evidence of a sync beyond the last readable record.
func (r *Recovery) checkTail() (err error) {
	d := r.dec
	last := d.segs[d.at]
	if r.dirtyEnd, err = lastNonZero(last.file, d.off, d.size); err != nil {
		return fmt.Errorf("read segment %s: %w", last.path, err)
	}
	gap, err := r.endsAtCopyGap()
	if err == nil && !gap {
		r.remains, err = d.scanRemains(r.dirtyEnd)
	}
	if err != nil {
		return err
	}
	synced, durable := r.remains.synced, r.durable
	if r.Copied {
		ahead := durable.seq > last.seq || durable.seq == last.seq && durable.offset > d.off
		r.lacking, durable = ahead || gap && r.dirtyEnd > d.off, position{}
	}
	if durable.seq == last.seq {
		synced = max(synced, durable.offset)
	}
	switch {
	case durable.seq > last.seq:
		return d.damaged(fmt.Errorf("the log ends here, but segment %016x-*.wal was synced and is missing%s",
			durable.seq, staleWatermarkHint))
	case synced > d.off && r.remains.synced <= d.off:
		return d.damaged(fmt.Errorf("the segment was synced up to offset %d%s", synced, staleWatermarkHint))
	case synced > d.off:
		return d.damaged(fmt.Errorf("the segment was synced up to offset %d", synced))
	case d.off == 0 && r.dirtyEnd > sectorBytes && !r.cfg.UnsafeNoFsync: // a header is synced before any append
		return d.damaged(errors.New("the segment has records but no header"))
	}
	return nil
}

// Applied is what the rest of the data directory says about the log.
type Applied struct {
	Index, Term   uint64 // of the last entry in the database; Term is 0 if unknown
	SnapshotIndex uint64 // of the newest snapshot file
	SoleVoter     bool   // this member is the only voter at the end of the readable log
	Foreign       bool   // etcd may have run on the directory after the last writer with TrackSyncs
}

// Check returns a *DamageError if a shows that the log has lost synced records or has another history.
//
// Sluice applies an entry only once it is durable, so a log written with TrackSyncs must have the database's last
// entry. etcd applies entries while it writes them, so its log may lack one batch. If Check passes and the log lacks
// the entry, the caller must append a snapshot record for it.
func (r *Recovery) Check(a Applied) error {
	last := r.Snapshot.Index + uint64(len(r.Contents.Entries))
	commit := r.Contents.HardState.Commit
	// An earlier start may have crashed between appending that snapshot record and committing it.
	strict := r.tracked && !a.Foreign && !slices.ContainsFunc(r.Contents.snapshots, func(s Snapshot) bool {
		return s.Index == a.Index && s.Term == a.Term
	})
	infer := !strict && !r.cfg.UnsafeNoFsync
	// A snapshot that the database includes was taken or installed only after the log was synced up to it.
	snapshotAhead := last < a.SnapshotIndex && a.SnapshotIndex <= a.Index
	switch term := r.term(a.Index); {
	case a.Index > last && (strict || infer && (r.remains.severalBatches || snapshotAhead)):
		err := fmt.Errorf("the log ends at entry %d, but the database has applied entry %d", last, a.Index)
		if r.Copied {
			err = fmt.Errorf("%w%s", err, databaseAheadHint)
		}
		return r.dec.damaged(err)
	case a.Term != 0 && term != 0 && term != a.Term && (strict || a.Index <= commit):
		return r.dec.damaged(fmt.Errorf("entry %d has term %d in the log, but term %d in the database",
			a.Index, term, a.Term))
	case commit > max(last, a.Index):
		return r.dec.damaged(fmt.Errorf("the log ends at entry %d, but entry %d is committed", last, commit))
	case infer && a.SoleVoter && r.remains.commit > last: // a sole voter commits only what it has synced
		return r.dec.damaged(fmt.Errorf("the log ends at entry %d, but a later record commits entry %d",
			last, r.remains.commit))
	}
	return nil
}

// term returns the term of the entry at index, or 0 if the log does not have it.
func (r *Recovery) term(index uint64) uint64 {
	switch base := r.Snapshot.Index; {
	case index == base:
		return r.Snapshot.Term
	case index > base && index-base <= uint64(len(r.Contents.Entries)):
		return r.Contents.Entries[index-base-1].GetTerm()
	}
	return 0
}

// Resume discards the unreadable tail, notes that in r.Contents, and returns the log ready for appending. It releases
// the locks if it fails.
func (r *Recovery) Resume() (_ *WAL, err error) {
	d, contents := r.dec, &r.Contents
	switch fields := []zap.Field{zap.String("path", r.cfg.Dir), zap.Uint64("last-index", contents.last)}; {
	case r.lacking:
		r.cfg.Log.Warn("the WAL directory is a copy that lacks the newest records of the original; "+
			"unless that member was running, the copy is incomplete or damaged", fields...)
	case r.Copied:
		r.cfg.Log.Info("the WAL directory is a copy; it may lack the newest records of the original", fields...)
	}
	if r.torn == nil {
		contents.Wiped = r.dirtyEnd - d.off
	} else if contents.Repaired, err = repair(r.cfg, &d.segs[d.at], d.off, r.torn); err != nil {
		r.Abandon()
		return nil, fmt.Errorf("open log %s: repair: %w", r.cfg.Dir, err)
	}
	w := newWAL(r.cfg, contents.metadata, d.segs)
	w.enc.crc, w.tail = d.crc, d.off
	w.state, w.last = contents.HardState, contents.last
	if err := w.resume(contents.Wiped); err != nil {
		w.Abandon()
		return nil, fmt.Errorf("open log %s: %w", r.cfg.Dir, err)
	}
	return w, nil
}

// Abandon releases the locks and leaves the log unmodified. It must not follow Resume.
func (r *Recovery) Abandon() { closeSegments(r.dec.segs) }
