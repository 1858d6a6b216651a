package boltfile

import "math"

// StatedBytes returns the largest size that a valid meta page in head, the start of a file, gives for the file's pages.
// It returns 0 if there is no such page.
func StatedBytes(head []byte) (size int64) {
	for offset := uint64(0); offset <= pageBytesMax; offset = max(2*offset, pageBytesMin) {
		f := readMeta(head, offset)
		if f != nil && (offset == 0 || offset == f.pageBytes) {
			size = max(size, int64(min(f.pages, math.MaxInt64/2/f.pageBytes)*f.pageBytes))
		}
	}
	return size
}
