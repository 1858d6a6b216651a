package wal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
)

// identity describes the open file of a segment on the real disk.
type identity struct {
	info     fs.FileInfo
	lastMark atomic.Int64 // offset of the newest mark, 0 if none; the log's writer stores it, CheckFiles loads it
	seenMark atomic.Int64 // lastMark at the previous CheckFiles
}

// identify returns the identity of f. Its info is nil on a simulated disk.
func identify(f File) *identity {
	id := &identity{}
	if f, ok := f.(diskFile); ok {
		id.info, _ = f.Stat() // without it the segment is not monitored
	}
	return id
}

// CheckFiles returns an error if a segment in use was removed, replaced, truncated or overwritten with an older copy.
// Writes to such a segment succeed, but the next start does not find them. Any goroutine may call it, concurrently
// with the writer.
func (w *WAL) CheckFiles() error {
	for _, x := range *w.held.Load() {
		// A segment that was released in the meantime may have been purged.
		if err := x.check(); err != nil && slices.Contains(*w.held.Load(), x) {
			return err
		}
	}
	return nil
}

// check ignores errors that say nothing about the file, such as a shortage of descriptors.
func (x extent) check() error {
	if x.id.info == nil {
		return nil
	}
	named, err := os.Stat(x.path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return fmt.Errorf("log segment %s was removed while in use", x.path)
	}
	if err == nil && !os.SameFile(named, x.id.info) {
		return fmt.Errorf("log segment %s was replaced while in use", x.path)
	}
	// The newest mark may have been written after the overwrite, so the previous one is checked too.
	newest := x.id.lastMark.Load()
	previous := x.id.seenMark.Swap(newest)
	for _, offset := range slices.Compact([]int64{previous, newest}) {
		if offset != 0 && x.lostMark(offset) {
			return fmt.Errorf("log segment %s was truncated or overwritten at offset %d while in use", x.path, offset)
		}
	}
	return nil
}

func (x extent) lostMark(offset int64) bool {
	f, err := os.Open(x.path)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }()
	b := make([]byte, markFrameBytes)
	if _, err := f.ReadAt(b, offset); err != nil {
		return errors.Is(err, io.EOF)
	}
	r, _ := peekFrame(b)
	_, ok := parseMark(r, position{x.seq, offset})
	return !ok
}
