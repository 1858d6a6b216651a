package boltfile

import (
	"bytes"
	"errors"
	"fmt"
	"math"
)

// ErrFreelist matches an error of Verify if the tree is sound and the stored freelist is malformed. A list that names a
// page in use does not match, because the tree may be what is wrong.
var ErrFreelist = errors.New("the list of free pages is invalid")

// Verify checks every reachable page and the stored freelist, if there is one. bbolt can safely open a file that
// passes. Verify reads each page at most once and needs one bit of memory per page.
func (f *File) Verify() error { return f.VerifyPages(nil) }

// VerifyPages is Verify with progress. checked, if not nil, receives the size of each node, and can end the walk.
func (f *File) VerifyPages(checked func(bytes int64) error) error {
	v := verifier{file: f, used: make([]byte, f.pages/8+1), checked: checked}
	if err := v.bucket(f.Root()); err != nil {
		return err
	}
	return v.freelist()
}

// ListNodes makes Verify call fn with each node of b: in key order, and a branch before its children.
func (f *File) ListNodes(b Bucket, fn func(offset, size int64)) { f.listedRoot, f.list = b.root, fn }

// PageSet is a bit set of page numbers.
type PageSet []byte

// Has reports whether the set contains the page id.
func (s PageSet) Has(id int64) bool { return s[id/8]&(1<<(id%8)) != 0 }

// UsedPages checks every reachable page, as Verify does, and returns them with the pages of the stored freelist. meta
// is the transaction's meta page. These are the pages that bbolt leaves unchanged while the transaction is open.
func (f *File) UsedPages(meta []byte, checked func(bytes int64) error) (PageSet, error) {
	m := readMeta(meta, 0)
	if m == nil {
		return nil, pageError(0, "is not a valid meta page")
	}
	v := verifier{file: f, used: make([]byte, f.pages/8+1), checked: checked}
	if err := v.bucket(f.Root()); err != nil || m.freelist == noFreelist {
		return v.used, err
	}
	data, err := f.extent(m.freelist)
	if err != nil {
		return nil, err
	}
	return v.used, v.claim(m.freelist, len(data))
}

type verifier struct {
	file    *File
	used    PageSet
	checked func(bytes int64) error // may be nil
}

// claim marks the pages that hold size bytes, starting at page first.
func (v *verifier) claim(first uint64, size int) error {
	for id := first; id < first+uint64(size)/v.file.pageBytes; id++ {
		if v.used[id/8]&(1<<(id%8)) != 0 {
			return pageError(id, "is referenced twice")
		}
		v.used[id/8] |= 1 << (id % 8)
	}
	if v.checked != nil {
		return v.checked(int64(size))
	}
	return nil
}

func (v *verifier) bucket(b Bucket) error {
	root, err := b.rootNode()
	if err != nil {
		return err
	}
	return v.subtree(root, b)
}

func (v *verifier) subtree(n node, of Bucket) (err error) {
	if n.id != 0 {
		err = v.claim(n.id, len(n.data))
		if f := v.file; f.list != nil && of.root == f.listedRoot {
			f.list(int64(n.id*f.pageBytes), int64(len(n.data)))
		}
	}
	if err == nil {
		err = of.checkKinds(&n)
	}
	if n.leaf && !of.isRoot() {
		return err
	}
	for i := 0; err == nil && i < n.count; i++ {
		if n.leaf {
			err = v.namedBucket(n.pair(i))
			continue
		}
		v.file.readAhead(&n, i)
		var child node
		if child, err = v.file.childNode(&n, i); err == nil {
			err = v.subtree(child, of)
		}
	}
	return err
}

func (v *verifier) namedBucket(name, header []byte) error {
	b, err := v.file.bucket(name, header)
	if err != nil {
		return err
	}
	if err := v.bucket(b); err != nil {
		return fmt.Errorf("bucket %.64q: %w", name, err)
	}
	return nil
}

func (v *verifier) freelist() error {
	f := v.file
	if f.freelist == noFreelist {
		return nil
	}
	data, err := f.extent(f.freelist)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrFreelist, err)
	}
	if err := v.claim(f.freelist, len(data)); err != nil {
		return err
	}
	count, ids := u16(data[10:]), data[headerBytes:]
	if count == math.MaxUint16 { // the real count precedes the list
		count, ids = u64(ids), ids[8:]
	}
	if u16(data[8:]) != freelistPage || count > uint64(len(ids))/8 {
		return fmt.Errorf("%w: %w", ErrFreelist, pageError(f.freelist, "is not a valid freelist"))
	}
	var invalid error
	for i := range count {
		id := u64(ids[8*i:])
		if id < metaPages || id >= f.pages {
			invalid = pageError(f.freelist, fmt.Sprintf("lists the invalid page %d as free", id))
		} else if err := v.claim(id, int(f.pageBytes)); err != nil {
			return err
		}
	}
	if invalid != nil {
		return fmt.Errorf("%w: %w", ErrFreelist, invalid)
	}
	return nil
}

func (b Bucket) isRoot() bool { return b.Exists() && b.root == b.file.root }

// checkKinds enforces etcd's schema on a node of b: the root holds only buckets, and those hold only values.
func (b Bucket) checkKinds(n *node) error {
	for i := 0; n.leaf && i < n.count; i++ {
		if (n.flags(i) == bucketFlag) != b.isRoot() {
			return pageError(n.id, fmt.Sprintf("has the wrong bucket flag on element %d", i))
		}
	}
	return nil
}

// WriteCheck checks the pages that bbolt reads when it changes keys of Bucket. bbolt would otherwise copy whatever a
// damaged page appears to hold into a well-formed page.
type WriteCheck struct {
	Bucket Bucket
	Pages  map[uint64]int // if not nil, receives the size of each checked page, with its overflow, by page number

	path []node // to the previous key, so that consecutive keys share the work
}

// Key checks the pages from the root to key, and their siblings, which bbolt may merge with them.
func (w *WriteCheck) Key(key []byte) error {
	b := w.Bucket
	if len(w.path) == 0 {
		root, err := b.rootNode()
		if err == nil {
			err = w.check(&root)
		}
		if err != nil {
			return err
		}
		w.path = append(w.path, root)
	}
	for len(w.path) > 1 && !w.path[len(w.path)-1].covers(key) {
		w.path = w.path[:len(w.path)-1]
	}
	for parent := w.path[len(w.path)-1]; !parent.leaf; parent = w.path[len(w.path)-1] {
		at := parent.search(key)
		for i := max(at-1, 0); i < min(at+2, parent.count); i++ {
			child, err := b.file.childNode(&parent, i)
			if err == nil {
				err = w.check(&child)
			}
			if err != nil {
				return err
			}
			if i == at {
				w.path = append(w.path, child)
			}
		}
	}
	return nil
}

func (w *WriteCheck) check(n *node) error {
	if w.Pages != nil {
		w.Pages[n.id] = len(n.data)
	}
	return w.Bucket.checkKinds(n)
}

func (n *node) covers(key []byte) bool {
	return n.count > 0 && bytes.Compare(n.key(0), key) <= 0 && (n.limit == nil || bytes.Compare(key, n.limit) < 0)
}
