package boltfile

import "bytes"

// Bucket is one B+tree of a File. The zero Bucket is empty.
type Bucket struct {
	file           *File
	root, sequence uint64
	inline         []byte
}

// Exists reports whether the bucket is in the file.
func (b Bucket) Exists() bool { return b.file != nil }

// Sequence returns the bucket's sequence number.
func (b Bucket) Sequence() uint64 { return b.sequence }

func (b Bucket) rootPage() (page, error) {
	switch {
	case !b.Exists():
		return page{leaf: true}, nil
	case len(b.inline) > 0:
		return parsePage(0, b.inline)
	}
	return b.file.page(b.root, 0)
}

func (b Bucket) rootNode() (node, error) {
	p, err := b.rootPage()
	n := node{page: p}
	if err != nil || !b.Exists() {
		return n, err
	}
	return n, n.check(nil, b.file.pageBytes)
}

// Get returns the value of key, or nil. To keep lookups cheap, it checks whole pages only if it does not find the key.
func (b Bucket) Get(key []byte) ([]byte, error) {
	p, err := b.rootPage()
	for depth := 1; err == nil && !p.leaf; depth++ {
		p, err = b.file.page(p.child(p.search(key)), depth)
	}
	if err != nil {
		return nil, err
	}
	if i := p.search(key); i < p.count {
		if k, v := p.pair(i); bytes.Equal(k, key) {
			return v, nil
		}
	}
	return nil, b.Seek(key).Err()
}

// LastKey returns the greatest key, or nil if the bucket is empty.
func (b Bucket) LastKey() ([]byte, error) {
	n, err := b.rootNode()
	for err == nil && !n.leaf {
		n, err = b.file.childNode(&n, n.count-1)
	}
	if err != nil || n.count == 0 {
		return nil, err
	}
	return n.key(n.count - 1), nil
}

// Each calls fn for every key in ascending order.
func (b Bucket) Each(fn func(key, value []byte)) error {
	c := b.Seek(nil)
	for ; c.Key != nil; c.Next() {
		fn(c.Key, c.Value)
	}
	return c.Err()
}

// Cursor iterates over a bucket in ascending key order. It checks each page before it returns a key from it.
type Cursor struct {
	Key, Value []byte // nil at the end and after an error

	file *File
	path []position
	err  error
}

type position struct {
	node
	index int
}

// Seek returns a cursor at the first key that is not below from.
func (b Bucket) Seek(from []byte) *Cursor {
	root, err := b.rootNode()
	c := &Cursor{file: b.file, err: err}
	if err == nil {
		c.path = append(c.path, position{root, root.search(from)})
		c.settle(from, false)
	}
	return c
}

// Next moves to the next key. Key must not be nil.
func (c *Cursor) Next() {
	c.path[len(c.path)-1].index++
	c.settle(nil, true)
}

// Err returns the damage that ended the iteration, if any.
func (c *Cursor) Err() error { return c.err }

// settle moves from the end of the path to the next leaf element that is not below from.
func (c *Cursor) settle(from []byte, readAhead bool) {
	c.Key, c.Value = nil, nil
	for c.err == nil && len(c.path) > 0 {
		top := &c.path[len(c.path)-1]
		switch {
		case top.index == top.count:
			c.path = c.path[:len(c.path)-1]
		case top.leaf:
			c.Key, c.Value = top.pair(top.index)
			if c.Key == nil {
				c.err = pageError(top.id, "changed while it was being read")
			}
			return
		default:
			if readAhead {
				c.file.readAhead(&top.node, top.index)
			}
			var child node
			if child, c.err = c.file.childNode(&top.node, top.index); c.err == nil {
				top.index++
				c.path = append(c.path, position{child, child.search(from)})
			}
		}
	}
}
