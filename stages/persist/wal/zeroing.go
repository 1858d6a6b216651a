package wal

import (
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"sluice/internal/iolock"
	"sluice/tracing"
)

const (
	// zeroChunkBytes is written and synced at once: what a sync of the log may find dirty beside its own.
	zeroChunkBytes = 256 << 10
	// zeroAheadBytes is how far ahead of the tail zeros are kept. They follow the log a chunk at a time, because a burst
	// would use up what a volume allows.
	zeroAheadBytes = 2 << 20
	// zeroLeadBytes is how far ahead of the tail zeros begin, so that log and zeroing do not meet.
	zeroLeadBytes = 512 << 10
	pageBytes     = 4096
)

// zeroing writes zeros over the reserved part of a segment, from off as far as they are wanted. The log may write below off
// whenever it likes, without a lock; to write beyond it must claim first. So the frontier only moves up, and
// each byte above it is touched by the zeroing alone, each byte below by the log alone.
type zeroing struct {
	file  File   // its own handle, so that a failed fdatasync is still reported to the log's handle too
	zeros []byte // pageBytes of them
	count tracing.Counter

	size int64 // of the file, at the start

	off  atomic.Int64 // the frontier, a multiple of pageBytes; moved under mu
	want atomic.Int64 // how far there are to be zeros; the log moves it up as it grows

	choice zeroChoice // the log's own

	mu  iolock.Mutex // held by the zeroing while it writes and syncs a chunk, by the log while it claims
	end int64        // guarded by mu; 0 once retired
}

// newZeroing prepares to zero the file at path from tail to size, and to count the bytes. No lock is taken on the
// new handle.
func newZeroing(disk FS, path string, tail, size int64, count tracing.Counter) (*zeroing, error) {
	f, err := disk.Open(path, os.O_RDWR, fileMode)
	if err != nil {
		return nil, fmt.Errorf("open segment for zeroing: %w", err)
	}
	z := &zeroing{file: f, zeros: make([]byte, pageBytes), count: count, size: size, end: size}
	z.choice.from = tail
	z.off.Store(frontier(tail))
	z.want.Store(tail + zeroAheadBytes)
	return z, nil
}

// frontier is where zeroing may begin when the log has written up to tail.
func frontier(tail int64) int64 {
	if tail == 0 {
		return 0
	}
	return (tail + zeroLeadBytes) / pageBytes * pageBytes
}

// claim is called by the log before it writes up to end. It says whether more zeros are wanted now.
func (z *zeroing) claim(end int64) (more bool) {
	if z == nil {
		return false
	}
	if end > z.off.Load() {
		z.mu.Lock()
		z.off.Store(max(z.off.Load(), frontier(end)))
		z.mu.Unlock()
	}
	if z.ending() || !z.choice.wrote(end) {
		return false
	}
	z.want.Store(end + zeroAheadBytes)
	return true
}

// synced is called by the log after each of its syncs.
func (z *zeroing) synced(took time.Duration) {
	if z != nil {
		z.choice.synced(took)
	}
}

// ending says that the zeros are wanted to the end of the segment: the next one is not far.
func (z *zeroing) ending() bool { return z == nil || z.want.Load() >= z.size }

// step zeroes one chunk and makes it durable. It reports whether there is more to do.
//
// The chunk is written page by page. The kernel keeps what one call writes in one folio, and counts (and
// throttles) a later write into a folio as if all of it became dirty: 256 KiB for each sync of the log.
func (z *zeroing) step() (more bool, err error) {
	z.mu.Lock()
	defer z.mu.Unlock()
	off, end := z.off.Load(), min(z.end, z.want.Load())
	if off >= end {
		return false, nil
	}
	n := min(z.end-off, zeroChunkBytes)
	for at := off; at < off+n; at += pageBytes {
		if _, err := z.file.WriteAt(z.zeros[:min(pageBytes, off+n-at)], at); err != nil {
			return false, fmt.Errorf("zero segment at %d: %w", at, err)
		}
	}
	if err := z.file.Sync(); err != nil {
		return false, fmt.Errorf("sync segment after zeroing at %d: %w", off, err)
	}
	z.off.Store(off + n)
	z.count.Add(float64(n))
	return off+n < end, nil
}

// retire ends the zeroing, after the chunk in flight. Retiring twice or nil is harmless.
func (z *zeroing) retire() {
	if z == nil {
		return
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	if z.file != nil {
		z.file.Close()
		z.file = nil
	}
	z.end = 0
}
