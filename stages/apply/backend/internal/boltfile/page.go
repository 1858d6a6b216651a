package boltfile

import (
	"bytes"
	"fmt"
	"sort"
)

const (
	headerBytes       = 16 // ID (8), type (2), element count (2), overflow pages (4)
	elementBytes      = 16 // branch: offset, key size, child (8); leaf: flags, offset, key size, value size
	bucketHeaderBytes = 16 // root page (8), sequence (8); an inline page follows if the root is 0

	branchPage   = 0x01
	leafPage     = 0x02
	freelistPage = 0x10
	bucketFlag   = 0x01

	// depthMax stops a descent through a cycle. No real tree comes near it.
	depthMax = 64
)

// page is a branch or leaf page whose element table lies within data.
type page struct {
	data  []byte // including overflow pages
	id    uint64 // 0 for the page of an inline bucket
	count int
	leaf  bool
}

func pageError(id uint64, problem string) error {
	if id == 0 {
		return fmt.Errorf("bbolt: an inline page %s", problem)
	}
	return fmt.Errorf("bbolt: page %d %s", id, problem)
}

// extent returns the bytes of a page and its overflow pages.
func (f *File) extent(id uint64) ([]byte, error) {
	if id < metaPages || id >= f.pages {
		return nil, fmt.Errorf("bbolt: invalid reference to page %d in a file of %d pages", id, f.pages)
	}
	data := f.data[id*f.pageBytes:]
	if u64(data) != id {
		return nil, pageError(id, fmt.Sprintf("has the header of page %d", u64(data)))
	}
	pages := 1 + u32(data[12:])
	if pages > f.pages-id {
		return nil, pageError(id, "extends past the end of the file")
	}
	data = data[:pages*f.pageBytes]
	if f.observe != nil {
		return data, f.observe(len(data))
	}
	return data, nil
}

func (f *File) page(id uint64, depth int) (page, error) {
	if depth > depthMax {
		return page{}, pageError(id, "is part of a cycle")
	}
	data, err := f.extent(id)
	if err != nil {
		return page{}, err
	}
	return parsePage(id, data)
}

func parsePage(id uint64, data []byte) (page, error) {
	kind := u16(data[8:])
	p := page{data: data, id: id, count: int(u16(data[10:])), leaf: kind == leafPage}
	switch {
	case !p.leaf && (kind != branchPage || id == 0):
		return p, pageError(id, fmt.Sprintf("has the invalid type %#x", kind))
	case headerBytes+p.count*elementBytes > len(data), !p.leaf && p.count == 0:
		return p, pageError(id, fmt.Sprintf("cannot have %d elements", p.count))
	case id == 0 && u64(data) != 0:
		return p, pageError(id, "has a page number")
	}
	return p, nil
}

func (p *page) element(i int) []byte { return p.data[headerBytes+i*elementBytes:][:elementBytes] }
func (p *page) child(i int) uint64   { return u64(p.element(i)[8:]) }
func (p *page) flags(i int) uint64   { return u32(p.element(i)) }

// offsets returns where element i claims that its key starts, its value starts and its value ends.
func (p *page) offsets(i int) (key, value, end uint64) {
	e, at := p.element(i), uint64(headerBytes+i*elementBytes)
	if !p.leaf {
		key = at + u32(e)
		end = key + u32(e[4:])
		return key, end, end
	}
	key = at + u32(e[4:])
	value = key + u32(e[8:])
	return key, value, value + u32(e[12:])
}

// pair returns the key and value of element i, or nil if they lie outside the page.
func (p *page) pair(i int) (key, value []byte) {
	k, v, end := p.offsets(i)
	if end > uint64(len(p.data)) {
		return nil, nil
	}
	return p.data[k:v:v], p.data[v:end:end]
}

func (p *page) key(i int) []byte {
	key, _ := p.pair(i)
	return key
}

// search returns the first element of a leaf that is not below key, or the element of a branch that covers key.
func (p *page) search(key []byte) int {
	if p.leaf {
		return sort.Search(p.count, func(i int) bool { return bytes.Compare(p.key(i), key) >= 0 })
	}
	return sort.Search(p.count-1, func(i int) bool { return bytes.Compare(p.key(i+1), key) > 0 })
}

// node is a page whose elements have all been checked.
type node struct {
	page
	limit []byte // all keys below this node are less than limit; nil means no limit
	depth int
}

// check tests the properties of every page that bbolt writes. Keys and values follow the element table without gaps,
// in ascending key order, and zeros follow them. The first key is the one in the parent, nil for a root.
func (n *node) check(first []byte, pageBytes uint64) error {
	size, next := uint64(len(n.data)), uint64(headerBytes+n.count*elementBytes)
	var previous []byte
	for i := range n.count {
		k, v, end := n.offsets(i)
		if k != next || v == k || end > size || n.leaf && n.flags(i) > bucketFlag {
			return pageError(n.id, fmt.Sprintf("has an invalid element %d", i))
		}
		if bytes.Compare(previous, n.data[k:v]) >= 0 {
			return pageError(n.id, fmt.Sprintf("has key %d out of order", i))
		}
		previous, next = n.data[k:v], end
	}
	if first != nil && n.count > 0 && !bytes.Equal(first, n.key(0)) ||
		n.limit != nil && bytes.Compare(previous, n.limit) >= 0 {
		return pageError(n.id, "does not hold the keys that its parent lists")
	}
	// Older versions of bbolt add a whole spare page to data that fills its pages exactly.
	rest := n.data[next:]
	var zeros [elementBytes]byte
	if uint64(len(rest)) > pageBytes || !bytes.HasPrefix(zeros[:], rest[:min(len(rest), len(zeros))]) {
		return pageError(n.id, "does not end after its last element")
	}
	return nil
}

// childNode returns the checked child i of a branch.
func (f *File) childNode(parent *node, i int) (node, error) {
	p, err := f.page(parent.child(i), parent.depth+1)
	if err != nil {
		return node{}, err
	}
	n := node{page: p, limit: parent.limit, depth: parent.depth + 1}
	if i+1 < parent.count {
		n.limit = parent.key(i + 1)
	}
	return n, n.check(parent.key(i), f.pageBytes)
}
