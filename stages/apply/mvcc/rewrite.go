package mvcc

import "sluice/stages/apply/backend"

const (
	// defaultPageBytes is the page size of a reader that has no file.
	defaultPageBytes = 4 << 10
	// siblingRecords is the size of a leaf of large records. bbolt merges a nearly empty leaf with its left sibling.
	siblingRecords = 2
	// leafEntryBytes is what a leaf stores for a record besides its value.
	leafEntryBytes = 16 + revisionBytes
)

// rewriteCost estimates the bytes that bbolt copies for a compaction's deletes. It sees the records in order, and
// charges each one that stays at most once.
type rewriteCost struct {
	bytes int64

	leafReach int     // how far a leaf of small records extends on each side of one of them, on average
	reach     int     // bytes after the last delete that are still to be charged
	uncharged int     // records since the last charged or deleted one
	sizes     []int32 // of the newest uncharged records, as a ring; more than one delete can reach to its left
}

// pageBytesOf returns the page size of r's file, which a defragmentation can change during a compaction.
func pageBytesOf(r backend.Reader) int {
	if s, ok := r.(*backend.Snapshot); ok {
		return s.PageBytes()
	}
	return defaultPageBytes
}

// setPageBytes must be called before the first record.
func (c *rewriteCost) setPageBytes(n int) {
	if c.sizes == nil || c.leafReach != n/2 {
		c.leafReach, c.uncharged = n/2, 0
		c.sizes = make([]int32, c.leafReach/leafEntryBytes+1+siblingRecords)
	}
}

// keep counts a record that stays.
func (c *rewriteCost) keep(valueBytes int) {
	size := valueBytes + leafEntryBytes
	if c.reach > 0 {
		c.reach -= size
		c.bytes += int64(size)
		return
	}
	c.sizes[c.uncharged%len(c.sizes)] = int32(size)
	c.uncharged++
}

// remove counts a record that is deleted.
func (c *rewriteCost) remove() {
	for reach, beyond := int32(c.leafReach), 0; c.uncharged > 0 && beyond < siblingRecords; {
		if reach <= 0 {
			beyond++
		}
		c.uncharged--
		size := c.sizes[c.uncharged%len(c.sizes)]
		reach -= size
		c.bytes += int64(size)
	}
	c.reach, c.uncharged = c.leafReach, 0
}
