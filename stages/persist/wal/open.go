package wal

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"go.uber.org/zap"
)

// Repair says what Resume cut off the last segment.
type Repair struct {
	Path   string // the segment
	Broken string // a full copy of it, from before
	Offset int64  // where it was cut
	Size   int64  // its size before
	Cause  error  // why reading ended there
}

// begin moves what was read behind hint to behind the newest snapshot that the log vouches for. It reports false
// if that one lies before the hint, or cannot be told.
func (c *Contents) begin(hint Snapshot) (at Snapshot, ok bool) {
	valid := vouched(slices.Clone(c.snapshots), c.HardState)
	if len(valid) == 0 {
		return at, hint.Index == 0
	}
	if at = valid[len(valid)-1]; at.Index < hint.Index {
		return at, false
	}
	c.Entries = slices.Delete(c.Entries, 0, int(min(at.Index-hint.Index, uint64(len(c.Entries)))))
	return at, true
}

// repair copies the segment and truncates it to size off.
func repair(c Config, s *segment, off int64, cause error) (*Repair, error) {
	size, err := s.file.Size()
	if err != nil {
		return nil, err
	}
	fix := &Repair{Path: s.path, Broken: s.path + suffixBroken, Offset: off, Size: size, Cause: cause}
	if err := copyFile(c, s.file, fix.Broken, size); err != nil {
		return nil, err
	}
	if err := s.file.Truncate(off); err != nil {
		return nil, err
	}
	if c.UnsafeNoFsync {
		return fix, nil
	}
	return fix, s.file.Sync()
}

// copyFile copies the first size bytes of from to a new file. Blocks of zeros become holes, so that the copy
// of a mostly empty segment fits on a nearly full disk.
func copyFile(c Config, from File, path string, size int64) error {
	to, err := c.Disk.Open(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, fileMode)
	if err != nil {
		return err
	}
	defer to.Close()
	block := make([]byte, min(readBytes, size))
	for off := int64(0); off < size; off += int64(len(block)) {
		b := block[:min(int64(len(block)), size-off)]
		if n, err := from.ReadAt(b, off); n < len(b) {
			return fmt.Errorf("copy segment at %d: %w", off, err)
		}
		for at := 0; at < len(b); at += pageBytes {
			page := b[at:min(at+pageBytes, len(b))]
			if allZero(page) {
				continue
			}
			if _, err := to.WriteAt(page, off+int64(at)); err != nil {
				return fmt.Errorf("copy segment at %d: %w", off, err)
			}
		}
	}
	if err := to.Truncate(size); err != nil {
		return err
	}
	if c.UnsafeNoFsync {
		return nil
	}
	return to.Sync()
}

// resume makes the tail fit to be appended to: nothing but zeros behind it, space reserved, a head if the
// segment has none. wiped is the length of the stale bytes after the tail.
func (w *WAL) resume(wiped int64) (err error) {
	if err := w.removeTemps(); err != nil {
		return err
	}
	seg := &w.segs[len(w.segs)-1]
	if err := w.wipe(seg, wiped); err != nil {
		return fmt.Errorf("zero the end of segment %s: %w", seg.path, err)
	}
	if wiped > 0 {
		w.log.Warn("wiped bytes behind the end of the WAL", zap.String("path", seg.path),
			zap.Int64("offset", w.tail), zap.Int64("bytes", wiped))
	}
	if w.tail == 0 {
		// A crash between making a file and writing it, or repair of a torn head, left a segment without
		// its head. Without one the log could not be read from here once the older ones are purged.
		if err := w.writeHead(); err != nil {
			return err
		}
	}
	if err := w.confirm(seg); err != nil {
		return fmt.Errorf("sync the end of segment %s: %w", seg.path, err)
	}
	if err := w.syncNames(); err != nil { // the names may be new, too
		return err
	}
	w.openWatermark(w.dir) // not before the last segment's name is durable
	if w.trackSyncs {
		if err := w.syncDir(w.dir); err != nil {
			return err
		}
	}
	w.prep.active, err = w.zeroingOf(seg.file, seg.path, w.tail)
	return err
}

// confirm makes sure that what was read of the tail is on the disk: raft is about to vouch for it. It may be in
// the page cache only, written by a process that was killed before its sync - or whose sync failed, and then
// its pages count as clean, and no sync would write them. So the end is written once more as it is, as far
// back as one batch can have been. (Can Applications Recover from fsync Failures?, ATC'20.)
func (w *WAL) confirm(seg *segment) error {
	if w.noFsync {
		return nil
	}
	from := max(w.tail-2*FlushBytesMax, 0) / pageBytes * pageBytes
	block := make([]byte, min(readBytes, w.tail-from))
	for off := from; off < w.tail; off += int64(len(block)) {
		b := block[:min(int64(len(block)), w.tail-off)]
		if n, err := seg.file.ReadAt(b, off); n < len(b) {
			return err
		}
		if _, err := seg.file.WriteAt(b, off); err != nil {
			return err
		}
	}
	return seg.file.Sync()
}

// wipe zeroes what stands behind the tail. Bytes behind a zero length word are no records now, but would be
// again once records appended in front of them reach up to them. It only writes when there are any, because
// the usual end is zero already, and has blocks that are worth keeping.
func (w *WAL) wipe(seg *segment, staleBytes int64) error {
	size, err := seg.file.Size()
	if err != nil {
		return err
	}
	if staleBytes == 0 && size >= w.segmentBytes {
		return nil
	}
	if err := seg.file.Truncate(w.tail); err != nil {
		return err
	}
	return reserve(seg.file, seg.path, w.preallocation(), w.log) // resume syncs
}

// lastNonZero returns the offset behind the last non-zero byte of [from, size), from when there is none.
func lastNonZero(f File, from, size int64) (int64, error) {
	block := make([]byte, min(readBytes, max(size-from, 0)))
	for end := size; end > from; {
		b := block[:min(int64(len(block)), end-from)]
		off := end - int64(len(b))
		if n, err := f.ReadAt(b, off); n < len(b) {
			return 0, err
		}
		if !allZero(b) {
			for b[len(b)-1] == 0 {
				b = b[:len(b)-1]
			}
			return off + int64(len(b)), nil
		}
		end = off
	}
	return from, nil
}

// removeTemps removes spares that a crash has left; the locks on the log say that nobody else uses them.
func (w *WAL) removeTemps() error {
	names, err := w.disk.List(w.dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		switch {
		case name == watermarkName && !w.trackSyncs:
			err = w.removeWatermark()
		case name == firstTemp || name == spareName(0) || name == spareName(1):
			err = w.disk.Remove(filepath.Join(w.dir, name))
		}
		if err != nil {
			return err
		}
	}
	return nil
}
