package mvcc

const (
	// leafReachBytes is how far a leaf of small records extends on each side of one of them, on average.
	leafReachBytes = 2 << 10
	// siblingRecords is the size of a leaf of large records. bbolt merges a nearly empty leaf with its left sibling.
	siblingRecords = 2
	// leafEntryBytes is what a leaf stores for a record besides its value.
	leafEntryBytes = 16 + revisionBytes
	// rewriteWindow is more records than one delete can reach to its left.
	rewriteWindow = 128
)

// rewriteCost estimates the bytes that bbolt copies for a compaction's deletes. It sees the records in order, and
// charges each one that stays at most once.
type rewriteCost struct {
	bytes int64

	reach     int                  // bytes after the last delete that are still to be charged
	uncharged int                  // records since the last charged or deleted one
	sizes     [rewriteWindow]int32 // of the newest uncharged records, as a ring
}

// keep counts a record that stays.
func (c *rewriteCost) keep(valueBytes int) {
	size := valueBytes + leafEntryBytes
	if c.reach > 0 {
		c.reach -= size
		c.bytes += int64(size)
		return
	}
	c.sizes[c.uncharged%rewriteWindow] = int32(size)
	c.uncharged++
}

// remove counts a record that is deleted.
func (c *rewriteCost) remove() {
	for reach, beyond := int32(leafReachBytes), 0; c.uncharged > 0 && beyond < siblingRecords; {
		if reach <= 0 {
			beyond++
		}
		c.uncharged--
		size := c.sizes[c.uncharged%rewriteWindow]
		reach -= size
		c.bytes += int64(size)
	}
	c.reach, c.uncharged = leafReachBytes, 0
}
