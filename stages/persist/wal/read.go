package wal

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/stages/wire"
)

// Contents is what a log says behind a snapshot.
type Contents struct {
	Metadata  Metadata
	HardState HardState
	Entries   []*raftpb.Entry // first index is the snapshot's + 1, without gaps; may reach beyond Commit
	Repaired  *Repair         // what Resume had to cut off; nil when the log ended cleanly
	Wiped     int64           // bytes behind the clean end up to the last non-zero one, which Resume has zeroed

	metadata  []byte     // as written
	snapshots []Snapshot // all records that no entry has superseded, in file order
	last      uint64     // index of the last entry or snapshot in file order: names the next segment
	matched   bool       // a snapshot record has the wanted index
	base      uint64     // term of the entry with the wanted index, 0 as long as it was not read
	markEnd   position   // where the write of the last mark ends
	marked    bool       // the last record, segment headers aside, belongs to a write with a mark
}

// Read reads the log in dir behind at without locking or changing it. A torn end is an error that wraps
// io.ErrUnexpectedEOF, a log without a record of the snapshot ErrSnapshotNotFound.
func Read(disk FS, dir string, at Snapshot, log *zap.Logger) (Contents, error) {
	log = orNop(log)
	segs, err := selectSegments(disk, dir, at.Index, false, log)
	if err != nil {
		return Contents{}, err
	}
	defer closeSegments(segs)
	c, _, err := readAll(segs, at)
	if err != nil {
		return Contents{}, err
	}
	if !c.matched {
		return Contents{}, fmt.Errorf("read log %s from index %d: %w", dir, at.Index, ErrSnapshotNotFound)
	}
	return c, nil
}

// selectSegments lists, checks and opens the segments that a reader from index needs.
func selectSegments(disk FS, dir string, index uint64, write bool, log *zap.Logger) ([]segment, error) {
	segs, err := listSegments(disk, dir, log)
	if err != nil {
		return nil, err
	}
	if segs, err = fromIndex(segs, index); err != nil {
		return nil, err
	}
	if err = checkSequence(segs); err != nil {
		return nil, err
	}
	return segs, openSegments(disk, segs, write)
}

// readAll reads segs to their end. The decoder stands where the log ends, or where it is torn or damaged.
func readAll(segs []segment, at Snapshot) (Contents, *decoder, error) {
	var c Contents
	d, err := newDecoder(segs)
	if err != nil {
		return c, d, err
	}
	for {
		r, err := d.next()
		if err == io.EOF {
			break
		}
		if err != nil {
			return c, d, err
		}
		if err := c.add(d, r, at); err != nil {
			return c, d, &DamageError{Path: d.path(), Offset: d.frame, Err: err}
		}
	}
	err = c.finish(segs)
	return c, d, err
}

// finish decodes the metadata after the last record.
func (c *Contents) finish(segs []segment) (err error) {
	if c.metadata == nil {
		return &DamageError{Path: segs[0].path, Err: fmt.Errorf("wal: no metadata in %s", segs[0].path)}
	}
	c.Metadata, err = DecodeMetadata(c.metadata)
	return err
}

// headerRecords is the length of a segment's header: checksum, metadata, and a hard state or the initial snapshot.
const headerRecords = 3

// add takes one record.
func (c *Contents) add(d *decoder, r record, at Snapshot) error {
	if err := checkType(r, d.count); err != nil {
		return err
	}
	seq := d.segs[d.at].seq
	if mark, ok := parseMark(r, position{seq, d.frame}); ok {
		c.markEnd = position{seq, mark.end}
	} else if r.typ != recordCRC && d.count > headerRecords {
		c.marked = seq == c.markEnd.seq && d.off <= c.markEnd.offset
	}
	switch r.typ {
	case recordCRC: // verified by the decoder
	case recordMetadata:
		if c.metadata != nil && !bytes.Equal(c.metadata, r.data) {
			return ErrMetadataConflict
		}
		c.metadata = append([]byte{}, r.data...)
	case recordEntry:
		return c.entry(d, r.data, at)
	case recordState:
		s, err := decodeHardState(r.data)
		if err != nil {
			return err
		}
		c.HardState = s
	case recordSnapshot:
		s, err := decodeSnapshot(r.data)
		if err != nil {
			return err
		}
		c.last = max(c.last, s.Index)
		c.snapshots = append(c.snapshots, s)
		if s.Index == at.Index {
			if s.Term != at.Term {
				return fmt.Errorf("%w: index %d has term %d, want %d", ErrSnapshotMismatch, s.Index, s.Term, at.Term)
			}
			c.matched = true
		}
		c.agree(s, at)
	default:
		return fmt.Errorf("wal: unexpected block type %d", r.typ)
	}
	return nil
}

// entry puts an entry in its place. One with an index that is there already replaces it and drops all that
// follows: a new leader has overwritten the tail. The term says nothing about that.
func (c *Contents) entry(d *decoder, data []byte, at Snapshot) error {
	index, err := wire.EntryIndex(data)
	if err != nil {
		return fmt.Errorf("decode entry: %w", err)
	}
	c.last = index
	c.snapshots = supersede(c.snapshots, index)
	if index < at.Index {
		c.truncate(0)
		c.base = 0
		return nil
	}
	e, err := wire.DecodeEntry(data)
	if err != nil {
		return fmt.Errorf("decode entry: %w", err)
	}
	if index == at.Index {
		c.truncate(0)
		c.base = e.GetTerm()
		return nil
	}
	place := index - at.Index - 1
	if place > uint64(len(c.Entries)) {
		return fmt.Errorf("wal: slice bounds out of range, snapshot index %d, %d entries after it, then entry %d",
			at.Index, len(c.Entries), index)
	}
	c.truncate(place)
	c.Entries = append(c.Entries, e)
	d.keep()
	return nil
}

// truncate keeps the first n entries.
func (c *Contents) truncate(n uint64) {
	clear(c.Entries[n:])
	c.Entries = c.Entries[:n]
}

// agree drops the entries behind a snapshot that was received because the log here held others: they are of a deposed
// leader and will never be committed. A snapshot of this member's own names the entry that it ends with.
func (c *Contents) agree(s, at Snapshot) {
	switch n := s.Index - at.Index; {
	case s.Index < at.Index:
	case n == 0:
		if c.base != 0 && c.base != s.Term {
			c.truncate(0)
		}
	case n <= uint64(len(c.Entries)) && c.Entries[n-1].GetTerm() != s.Term:
		c.truncate(n)
	}
}

// vanishRetries is how often ValidSnapshots begins again because a purge took a segment between listing
// and opening.
const vanishRetries = 3

// ValidSnapshots returns the snapshot records that the log in dir vouches for, in file order: those at or
// below the commit index of its last hard state. A torn end is tolerated: what stood there was not durable.
// The last of them is what a member boots from. It changes nothing.
func ValidSnapshots(disk FS, dir string, log *zap.Logger) ([]Snapshot, error) {
	var snaps []Snapshot
	var err error
	for range vanishRetries {
		snaps, err = validSnapshots(disk, dir, orNop(log))
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return snaps, err
}

func validSnapshots(disk FS, dir string, log *zap.Logger) ([]Snapshot, error) {
	segs, err := listSegments(disk, dir, log)
	if err != nil {
		return nil, err
	}
	if err := checkSequence(segs); err != nil {
		return nil, err
	}
	if err := openSegments(disk, segs, false); err != nil {
		return nil, err
	}
	defer closeSegments(segs)
	snaps, state, err := snapshotRecords(segs)
	if err != nil {
		return nil, fmt.Errorf("read snapshot records of %s: %w", dir, err)
	}
	return vouched(snaps, state), nil
}

// vouched keeps those of snaps, in place, that a log with this last hard state vouches for.
func vouched(snaps []Snapshot, state HardState) []Snapshot {
	return slices.DeleteFunc(snaps, func(s Snapshot) bool { return s.Index > state.Commit })
}

// supersede drops the snapshot records that cover an entry written after them. Such a record is left by a crash before
// its hard state was durable. The snapshot was never installed, so it must not count when the commit index passes it.
func supersede(snaps []Snapshot, entry uint64) []Snapshot {
	for len(snaps) > 0 && snaps[len(snaps)-1].Index >= entry {
		snaps = snaps[:len(snaps)-1]
	}
	return snaps
}

// snapshotRecords returns the snapshot records that no entry has superseded, and the last hard state.
func snapshotRecords(segs []segment) (snaps []Snapshot, state HardState, err error) {
	d, err := newDecoder(segs)
	if err != nil {
		return nil, state, err
	}
	for {
		r, err := d.next()
		if err == io.EOF || isTorn(err) {
			return snaps, state, nil
		}
		if err != nil {
			return nil, state, err
		}
		switch err = checkType(r, d.count); {
		case err != nil:
		case r.typ == recordEntry:
			var index uint64
			index, err = wire.EntryIndex(r.data)
			snaps = supersede(snaps, index)
		case r.typ == recordSnapshot:
			var s Snapshot
			s, err = decodeSnapshot(r.data)
			snaps = append(snaps, s)
		case r.typ == recordState:
			state, err = decodeHardState(r.data)
		}
		if err != nil {
			return nil, state, &DamageError{Path: d.path(), Offset: d.frame, Err: err}
		}
	}
}

func orNop(log *zap.Logger) *zap.Logger {
	if log == nil {
		return zap.NewNop()
	}
	return log
}
