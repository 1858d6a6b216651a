package wal

const (
	// preallocateSegments is how many segments must fit into Config.Room for one to be preallocated.
	preallocateSegments = 3
	// crampedFraction divides the segment size while the volume is nearly full.
	crampedFraction = 32
)

// preallocation returns how many bytes to allocate for a segment ahead of its use.
func (w *WAL) preallocation() int64 {
	if w.room != nil && w.room() < preallocateSegments*w.segmentBytes {
		return 0
	}
	return w.segmentBytes
}

// cutBytes returns the size at which the current segment ends. Small segments can be purged sooner.
func (w *WAL) cutBytes() int64 {
	if w.Cramped() {
		return w.segmentBytes / crampedFraction
	}
	return w.segmentBytes
}

// Cramped reports whether Config.Room is less than one segment. The owner should then take snapshots early and purge
// what they release. Any goroutine may call it.
func (w *WAL) Cramped() bool { return w.room != nil && w.room() < w.segmentBytes }

// Releasable reports whether a snapshot at the end of the log could release a segment. Any goroutine may call it.
func (w *WAL) Releasable() bool { return len(*w.held.Load()) > 1 }
