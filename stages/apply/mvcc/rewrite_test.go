package mvcc

import "testing"

// bbolt rewrites a whole leaf for a delete, so isolated deletes cost about a page each.
func TestRewriteCostFollowsThePageSize(t *testing.T) {
	const deletes = 10
	for _, pageBytes := range []int{4 << 10, 16 << 10, 64 << 10} {
		for _, valueBytes := range []int{10, 500} {
			var c rewriteCost
			c.setPageBytes(4 << 10) // a defragmentation can change the size during a compaction
			c.keep(valueBytes)
			c.setPageBytes(pageBytes)
			for i := range (deletes + 1) * 5000 {
				if i > 0 && i%5000 == 0 {
					c.remove()
				}
				c.keep(valueBytes)
			}
			each := int(c.bytes / deletes)
			if each < pageBytes || each > pageBytes*3/2 {
				t.Errorf("pages of %d bytes, values of %d: a delete costs %d bytes", pageBytes, valueBytes, each)
			}
		}
	}
}
