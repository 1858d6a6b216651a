package wal

import (
	"fmt"
	"slices"
	"time"
)

// A tool that copies the directory of a running member reads each file at a different time. In such a copy the
// watermark can be ahead of the segments, and a segment can have a gap, although nothing was lost. The content cannot
// tell that from damage, so the watermark also records properties of its own file that no copy preserves.

const (
	// originAt is the offset of the recorded origin in the watermark file. Older releases ignore it.
	originAt = pairBytes
	// The origin's checksum is seeded with one of these, which saves a field for origin.reserved.
	seedUnreserved, seedReserved = 1, 2

	// reservedBytes is the space allocated beyond the end of the watermark file. It exceeds common block sizes.
	reservedBytes = 128 << 10
	// copyTimeMax is how long a tool may take from creating a file of a few bytes to writing it.
	copyTimeMax = 20 * time.Millisecond
)

// origin identifies a file across reboots, remounts, renames and changes of owner. It omits the device number, which
// can change at each mount.
type origin struct {
	inode    uint64
	born     int64 // Unix nanoseconds, 0 if unknown; reveals a reused inode
	reserved bool  // it has reservedBytes; a copy written over the file truncates it first, which frees them
}

// realFile is a File on the real disk.
type realFile interface {
	origin() (o origin, modified time.Time, err error)
	reserveBeyondEnd(size int64) error
}

func (o origin) encode() []byte {
	b, seed := make([]byte, pairBytes), uint32(seedUnreserved)
	if o.reserved {
		seed = seedReserved
	}
	putPair(b, o.inode, uint64(o.born), seed)
	return b
}

// recordedOrigin returns the origin that a watermark file holds, if any.
func recordedOrigin(f File) (origin, bool) {
	b := make([]byte, pairBytes)
	n, _ := f.ReadAt(b, originAt) // a short read fails to parse
	for _, seed := range []uint32{seedUnreserved, seedReserved} {
		if inode, born, ok := parsePair(b[:n], seed); ok {
			return origin{inode, int64(born), seed == seedReserved}, true
		}
	}
	return origin{}, false
}

// isCopy reports whether there is evidence that the watermark file f is not the one that the log's writer updated.
func isCopy(f File) bool {
	file, ok := f.(realFile)
	if !ok {
		return false
	}
	now, modified, err := file.origin()
	if err != nil {
		return false
	}
	was, ok := recordedOrigin(f)
	if !ok { // an older release wrote it: unlike the original, a copy is never modified after its creation
		return now.born != 0 && modified.Sub(time.Unix(0, now.born)) < copyTimeMax
	}
	return was.inode != now.inode || was.born != 0 && now.born != 0 && was.born != now.born ||
		was.reserved && !now.reserved
}

// recordOrigin makes f an original. The position in f must be durable and true for the log beside it.
func recordOrigin(f File) error {
	file, ok := f.(realFile)
	if !ok {
		return nil
	}
	_ = file.reserveBeyondEnd(reservedBytes) // optional: the file system may be full or may not support it
	now, _, err := file.origin()
	if was, ok := recordedOrigin(f); err != nil || ok && was == now {
		return err
	}
	if _, err := f.WriteAt(now.encode(), originAt); err != nil {
		return err
	}
	return f.Sync()
}

// endsAtCopyGap reports whether the readable log ends where a copying tool found its end. The tool read zeros from the
// end of a write to the end of its block, and the writer then passed it. Damage rarely begins exactly between writes.
func (r *Recovery) endsAtCopyGap() (bool, error) {
	d := r.dec
	last := d.segs[d.at]
	betweenWrites := r.Contents.markEnd == position{last.seq, d.off} || d.count == headerRecords
	if !r.Copied || r.torn != nil || !betweenWrites {
		return false, nil
	}
	end, err := lastNonZero(last.file, d.off, min((d.off/pageBytes+1)*pageBytes, d.size))
	if err != nil {
		return false, fmt.Errorf("read segment %s: %w", last.path, err)
	}
	return end == d.off, nil
}

// skipSnapshotsAfterCopy forgets the local snapshots that a copied log records after the newest snapshot file, which is
// r.Snapshot. The database may have been copied before them, and the log has the entries that they cover. A snapshot of
// term 1 is kept: it comes from a restore, and its data is in no entry.
func (r *Recovery) skipSnapshotsAfterCopy() {
	if r.Copied {
		r.Contents.snapshots = slices.DeleteFunc(r.Contents.snapshots, func(s Snapshot) bool {
			return s.Index > r.Snapshot.Index && s.Term > 1 && r.term(s.Index) == s.Term
		})
	}
}
