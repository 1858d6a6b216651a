package boltfile

import "slices"

const (
	// aheadChildren is how many children of a branch are requested at once. A walk stays one such group ahead.
	aheadChildren = 32
	// aheadBytes is how much is requested of a page whose size is not yet known.
	aheadBytes = 16 << 10
	// aheadGapBytes is the largest gap between two pages that share a request. It often holds overflow pages.
	aheadGapBytes = 48 << 10
)

// ReadAhead makes Cursor.Next, Verify and UsedPages call request with the parts of the file that they will read soon.
// Lookups and Seek request nothing. Call it before f is shared.
func (f *File) ReadAhead(request func(offset, size int64)) { f.request = request }

// readAhead is called before a walk in key order enters child i of parent. It needs no state, so a walk that is
// resumed in another transaction stays ahead.
func (f *File) readAhead(parent *node, i int) {
	if f.request == nil {
		return
	}
	if i == 0 {
		f.requestChildren(&parent.page, 0, aheadChildren)
	}
	if i%aheadChildren == 0 {
		f.requestChildren(&parent.page, i+aheadChildren, i+2*aheadChildren)
	}
	id := parent.child(i)
	if data, err := f.extent(id); err == nil && uint64(len(data)) > max(aheadBytes, f.pageBytes) {
		f.request(int64(id*f.pageBytes), int64(len(data)))
	}
}

// requestChildren requests the children from first to before limit, as far as they exist.
func (f *File) requestChildren(parent *page, first, limit int) {
	offsets := make([]uint64, 0, aheadChildren)
	for i := max(first, 0); i < min(limit, parent.count); i++ {
		if id := parent.child(i); id < f.pages { // the walk reports an invalid reference when it gets there
			offsets = append(offsets, id*f.pageBytes)
		}
	}
	slices.Sort(offsets)
	for len(offsets) > 0 {
		start, end := offsets[0], offsets[0]
		for ; len(offsets) > 0 && offsets[0] <= end+aheadGapBytes; offsets = offsets[1:] {
			end = offsets[0] + max(aheadBytes, f.pageBytes)
		}
		f.request(int64(start), int64(end-start))
	}
}

// RequestAround requests the leaves that a delete of the key after key reads, unless cached is true of all of them.
// That key is in the same leaf or the next, and a commit also reads both siblings. Damage is left for those to report.
func (b Bucket) RequestAround(key []byte, height int, cached func(offset, size int64) bool) {
	f := b.file
	parent, at, ok := b.leafParent(key, height)
	if !ok || f.request == nil {
		return
	}
	for i := max(at-1, 0); i < min(at+3, parent.count); i++ {
		if id := parent.child(i); id < f.pages && !cached(int64(id*f.pageBytes), headerBytes) {
			f.requestChildren(&parent, i, at+3)
			return
		}
	}
}

// leafParent returns the branch above the leaf of key, and that leaf's position in it. It reads no leaf.
func (b Bucket) leafParent(key []byte, height int) (parent page, at int, ok bool) {
	id := b.root
	for depth := range height {
		var err error
		if parent, err = b.file.page(id, depth); err != nil || parent.leaf {
			return parent, 0, false
		}
		at = parent.search(key)
		id = parent.child(at)
	}
	return parent, at, height > 0 && id < b.file.pages
}

// Height returns the number of branch pages above each leaf, or 0 if the bucket is damaged. It reads the last leaf.
func (b Bucket) Height() (height int) {
	p, err := b.rootPage()
	for ; err == nil && !p.leaf; height++ {
		p, err = b.file.page(p.child(p.count-1), height)
	}
	if err != nil {
		return 0
	}
	return height
}

// UncachedLeaf returns the part of the file that Get would wait for, or a size of 0. It reads no leaf page for which
// cached is false. valueBytes is the size of the key's value. Damage is left for Get to report.
func (b Bucket) UncachedLeaf(
	key []byte, valueBytes, height int, cached func(offset, size int64) bool,
) (offset, size int64) {
	parent, at, ok := b.leafParent(key, height)
	if !ok {
		return 0, 0
	}
	f, id := b.file, parent.child(at)
	offset = int64(id * f.pageBytes)
	if !cached(offset, headerBytes) { // the size is unknown, but bbolt usually puts large values in pairs
		return offset, min(max(aheadBytes, 2*int64(valueBytes)+int64(f.pageBytes)), int64(len(f.data))-offset)
	}
	if data, err := f.extent(id); err == nil && uint64(len(data)) > f.pageBytes && !cached(offset, int64(len(data))) {
		return offset, int64(len(data))
	}
	return 0, 0
}
