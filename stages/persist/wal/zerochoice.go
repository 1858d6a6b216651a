package wal

import "time"

const (
	// fastSync is faster than a network volume can respond.
	fastSync = 500 * time.Microsecond
	// fastChunks is for how long one fast sync counts. A busy machine can make the next ones look slow.
	fastChunks = 4
	// The mean size of a write up to which zeros are worth their bytes, on a fast disk and on any other.
	zeroedWriteMaxFast, zeroedWriteMax = 2 << 10, 32 << 10
)

// zeroChoice decides, for each chunk by which the log grows, whether to keep zeros ahead of it.
//
// Zeros double the bytes of the log. In return, a sync does not have to update the file's metadata, which with a
// journal takes two more operations in a row. That matters on a network volume. On a fast disk it saves little time, so
// there the writes must be so small that their zeros cost next to nothing.
type zeroChoice struct {
	from   int64 // the offset at which the current chunk began
	writes int64 // since then
	fast   int   // chunks for which the disk still counts as fast
}

// synced records WAL.SyncTime after a sync.
func (c *zeroChoice) synced(took time.Duration) {
	if took < fastSync {
		c.fast = fastChunks
	}
}

// wrote records a write up to end. It reports true if that completes a chunk whose writes were worth zeros.
func (c *zeroChoice) wrote(end int64) bool {
	c.writes++
	if end-c.from < zeroChunkBytes {
		return false
	}
	mean, limit := (end-c.from)/c.writes, int64(zeroedWriteMax)
	if c.fast > 0 {
		c.fast--
		limit = zeroedWriteMaxFast
	}
	c.from, c.writes = end, 0
	return mean <= limit
}
