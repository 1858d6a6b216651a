package mvcc

import (
	"slices"
	"sync/atomic"
)

// nodeItemsMax keeps a node small enough to copy for one put, and a million keys within four levels.
const nodeItemsMax = 24

// tree is a copy-on-write B+ tree of pages. Each node can report the summary of all pages below it, so that counting a
// range, or skipping deleted or unchanged keys, takes logarithmic time.
//
// Summaries are computed on demand and cached. A write only discards those on its path, so a store that is never
// counted does not pay for them. The page with the empty low is inserted first and never deleted.
type tree struct {
	root  *node
	epoch uint64 // nodes of this epoch belong to this tree alone
}

// item is a page or, in an inner node, a subtree. It covers the keys from low up to the next item's low.
type item struct {
	low   string
	page  *page
	child *node
}

type node struct {
	items []item
	epoch uint64
	// sum caches the summary. Any reader may fill it; the Store clears it, only in nodes that no view can reach.
	sum atomic.Pointer[summary]
}

func newTree() *tree { return &tree{root: &node{}} }

// Clone returns a tree that shares all nodes with t. From now on, t must not change.
func (t *tree) Clone() *tree { return &tree{root: t.root, epoch: t.epoch + 1} }

// search returns the place of the item that covers key: the last one whose low is not above key, or else the first.
func search[K string | []byte](n *node, key K) int {
	lo, hi := 1, len(n.items)
	for lo < hi {
		if mid := int(uint(lo+hi) >> 1); n.items[mid].low <= string(key) {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo - 1
}

// page returns the page that covers key.
func (t *tree) page(key []byte) *page {
	for n := t.root; ; {
		it := &n.items[search(n, key)]
		n = it.child
		if n == nil {
			return it.page
		}
	}
}

func (it *item) summary() *summary {
	if it.child == nil {
		return &it.page.sum
	}
	if sum := it.child.sum.Load(); sum != nil {
		return sum
	}
	sum := new(summary)
	for i := range it.child.items {
		part := it.child.items[i].summary()
		sum.live, sum.bytes, sum.highest = sum.live+part.live, sum.bytes+part.bytes, max(sum.highest, part.highest)
	}
	it.child.sum.Store(sum)
	return sum
}

// writable returns n, or a copy if n is shared, without a cached summary.
func (t *tree) writable(n *node) *node {
	if n.epoch != t.epoch {
		return &node{items: slices.Clone(n.items), epoch: t.epoch}
	}
	if n.sum.Load() != nil {
		n.sum.Store(nil)
	}
	return n
}

// put adds p, or replaces the page with the same low. It must also be called for a page that is about to change in
// place, to discard the summaries that include it.
func (t *tree) put(p *page) {
	t.root = t.writable(t.root)
	if right := t.putBelow(t.root, p); right != nil {
		t.root = &node{items: []item{t.root.item(), right.item()}, epoch: t.epoch}
	}
}

// item returns the item that stands for n in its parent.
func (n *node) item() item { return item{low: n.items[0].low, child: n} }

// putBelow puts p below the writable node n. If n has to be split, it returns the new right half.
func (t *tree) putBelow(n *node, p *page) (right *node) {
	if len(n.items) == 0 {
		n.items = []item{{low: p.low, page: p}}
		return nil
	}
	i := search(n, p.low)
	switch it := &n.items[i]; {
	case it.child != nil:
		it.child = t.writable(it.child)
		if right := t.putBelow(it.child, p); right != nil {
			n.items = slices.Insert(n.items, i+1, right.item())
		}
	case it.low == p.low:
		it.page = p
	default:
		n.items = slices.Insert(n.items, i+1, item{low: p.low, page: p})
	}
	if len(n.items) <= nodeItemsMax {
		return nil
	}
	half := len(n.items) / 2
	right = &node{items: slices.Clone(n.items[half:]), epoch: t.epoch}
	n.items = slices.Clone(n.items[:half])
	return right
}

// remove deletes the page that starts at low. The page before it covers its keys from now on.
func (t *tree) remove(low string) {
	t.root = t.writable(t.root)
	t.removeBelow(t.root, low)
	for len(t.root.items) == 1 && t.root.items[0].child != nil {
		t.root = t.root.items[0].child
	}
}

func (t *tree) removeBelow(n *node, low string) {
	i := search(n, low)
	if n.items[i].child == nil {
		if low == "" || n.items[i].low != low {
			panic("mvcc: cannot remove the page that starts at " + low)
		}
		n.items = slices.Delete(n.items, i, i+1)
		return
	}
	child := t.writable(n.items[i].child)
	t.removeBelow(child, low)
	if len(child.items) == 0 {
		n.items = slices.Delete(n.items, i, i+1)
		return
	}
	n.items[i] = child.item()
	if len(child.items) >= nodeItemsMax/4 || len(n.items) == 1 {
		return
	}
	// Join a sparse node with a neighbour, if the two fit in one.
	i = max(i, 1)
	if left, right := n.items[i-1].child, n.items[i].child; len(left.items)+len(right.items) <= nodeItemsMax {
		n.items[i-1].child = &node{items: slices.Concat(left.items, right.items), epoch: t.epoch}
		n.items = slices.Delete(n.items, i, i+1)
	}
}

// Ascend calls fn for the item of every page, in key order, until it returns false.
func (t *tree) Ascend(fn func(it item) bool) { t.ascendFrom("", fn) }

// ascendFrom is Ascend for the pages that start at or after low.
func (t *tree) ascendFrom(low string, fn func(it item) bool) { t.root.ascendFrom(low, fn) }

func (n *node) ascendFrom(low string, fn func(it item) bool) bool {
	for _, it := range n.items[search(n, low):] {
		if it.child != nil && !it.child.ascendFrom(low, fn) || it.child == nil && it.low >= low && !fn(it) {
			return false
		}
	}
	return true
}

// direction is an order of keys.
type direction uint8

const (
	ascending direction = iota
	descending
)

// nth returns the place of the k-th of the elements [lo, hi), in direction d.
func (d direction) nth(k, lo, hi int) int {
	if d == descending {
		return hi - 1 - k
	}
	return lo + k
}

// walk calls fn for the parts of the pages that cover sp, in direction d, until it returns false. Each page or subtree
// that lies within sp is first offered to skip, and left out if skip returns true.
func (t *tree) walk(sp span, d direction, skip func(*summary) bool, fn func(part) bool) {
	switch {
	case sp.single:
		p := t.page(sp.from)
		if i, ok := p.find(sp.from); ok {
			fn(part{page: p, lo: i, hi: i + 1})
		}
	case !sp.empty():
		t.root.walk(sp.from, sp.to, d, skip, fn)
	}
}

// walk is tree.walk below n. from and to are nil where the span extends beyond n.
func (n *node) walk(from, to []byte, d direction, skip func(*summary) bool, fn func(part) bool) bool {
	lo, hi := 0, len(n.items)
	if from != nil {
		lo = search(n, from)
	}
	if to != nil {
		hi = search(n, to) + 1
	}
	for k := range hi - lo {
		i := d.nth(k, lo, hi)
		it, from, to := &n.items[i], from, to
		if i > lo || it.low >= string(from) {
			from = nil
		}
		if i < hi-1 {
			to = nil
		}
		switch {
		case from == nil && to == nil && skip(it.summary()):
		case it.child != nil:
			if !it.child.walk(from, to, d, skip, fn) {
				return false
			}
		case !fn(it.page.cut(from, to)):
			return false
		}
	}
	return true
}
