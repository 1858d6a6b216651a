package mvcc

import (
	"bytes"
	"math"
	"unsafe"

	"github.com/google/btree"
)

// newest is a revision above all: a read at it sees every key's newest record, those of the running
// transaction included.
const newest = math.MaxInt64

// treeDegree gives inner nodes of at most 31 items: small enough to copy for one put, flat enough that a
// million keys are four levels.
const treeDegree = 16

// item stands for a page in the tree: it covers the keys from low up to the next item's low. The item with
// the empty low is always there. It is small, for every put copies the node of items that it is in.
type item struct {
	low  string
	page *page
}

func newTree() *btree.BTreeG[item] {
	return btree.NewG(treeDegree, func(a, b item) bool { return a.low < b.low })
}

// seek is an item to look for key with: it shares key's bytes and must not be kept.
func seek(key []byte) item { return item{low: unsafe.String(unsafe.SliceData(key), len(key))} }

// span is an interval of keys: the one key from, or [from, to), or everything from from on when to is nil.
type span struct {
	from, to []byte
	single   bool
}

// spanOf reads an interval as requests write it (contract/client-api.md 6.1).
func spanOf(key, end []byte) span {
	switch {
	case len(end) == 0:
		return span{from: key, single: true}
	case len(end) == 1 && end[0] == 0:
		return span{from: key}
	}
	return span{from: key, to: end}
}

func (sp span) empty() bool { return sp.to != nil && bytes.Compare(sp.to, sp.from) <= 0 }

// part is a page's share of a span: its entries [lo, hi). hi is -1 when all of the page belongs to the
// span; then lo is 0 and only a reader that needs the entries has to touch the page.
type part struct {
	page   *page
	lo, hi int
}

// bounds returns the entries of the part.
func (p *part) bounds() (lo, hi int) {
	if p.hi < 0 {
		return 0, len(p.page.ents)
	}
	return p.lo, p.hi
}

// settled says that at revision rev the whole part is answered by its summary.
func (p *part) settled(rev int64) bool { return p.hi < 0 && p.page.sum.highest <= rev }

// leaf returns the item whose page covers key.
func leaf(tree *btree.BTreeG[item], key []byte) (it item) {
	tree.DescendLessOrEqual(seek(key), func(i item) bool {
		it = i
		return false
	})
	return it
}

// parts calls fn for the pages that cover sp, in key order, until it returns false.
func (st *state) parts(sp span, fn func(p part) bool) {
	if sp.empty() {
		return
	}
	first := leaf(st.tree, sp.from)
	if sp.single {
		p := st.current(first)
		if i, ok := p.find(sp.from); ok {
			fn(part{page: p, lo: i, hi: i + 1})
		}
		return
	}
	last := st.last(sp)
	st.tree.AscendGreaterOrEqual(first, func(it item) bool {
		if it.page != first.page && it.page != last {
			return fn(part{page: st.current(it), hi: -1})
		}
		return fn(st.part(it, sp, it.page == last)) && it.page != last
	})
}

// last returns the tree's page in which sp ends, nil if sp has no end. A walk knows it when it meets it, and compares
// no key on its way: each would be another place in memory.
func (st *state) last(sp span) *page {
	if sp.to == nil {
		return nil
	}
	return leaf(st.tree, sp.to).page
}

// part cuts item it to sp. last says that the span ends within it.
func (st *state) part(it item, sp span, last bool) part {
	p := part{page: st.current(it), hi: -1}
	first := it.low < string(sp.from)
	if !first && !last {
		return p
	}
	p.hi = len(p.page.ents)
	if first {
		p.lo = p.page.place(sp.from)
	}
	if last {
		p.hi = p.page.place(sp.to)
	}
	return p
}

// count returns the number of keys of sp at revision rev.
func (st *state) count(sp span, rev int64) (n int64) {
	st.parts(sp, func(p part) bool {
		n += p.count(rev)
		return true
	})
	return n
}

// count returns the number of the part's keys at revision rev.
func (p *part) count(rev int64) (n int64) {
	if p.settled(rev) {
		return p.page.sum.live
	}
	lo, hi := p.bounds()
	for i := lo; i < hi; i++ {
		if _, _, ok := p.page.at(i, rev); ok {
			n++
		}
	}
	return n
}

// found is one key of a range at the asked revision.
type found struct {
	page   *page
	i      int
	record      // what the read sees
	newest bool // the record is the entry's own: its fields are in the entry
}

func (f *found) entry() *entry { return f.page.entry(f.i) }
func (f *found) key() []byte   { return f.page.key(f.i) }

// visit calls fn for every key of sp at revision rev, in order, until it returns false.
func (st *state) visit(sp span, rev int64, fn func(f found) bool) {
	st.parts(sp, func(p part) bool {
		if p.settled(rev) && p.page.sum.live == 0 {
			return true // only tombstones
		}
		lo, hi := p.bounds()
		for i := lo; i < hi; i++ {
			r, own, ok := p.page.at(i, rev)
			if ok && !fn(found{page: p.page, i: i, record: r, newest: own}) {
				return false
			}
		}
		return true
	})
}

// own returns a copy of p that may be changed, p itself if it is one already. The copy takes p's place in the
// tree at the next Publish; until then p leads to it.
func (s *Store) own(p *page) *page {
	s.part()
	if p.epoch == s.epoch {
		return p
	}
	c := p.copy(s.epoch)
	p.newer = c
	s.dirty = append(s.dirty, dirty{c, p})
	return c
}

// place puts p into the tree, which is not the last view's any more.
func (s *Store) place(p *page) {
	s.tree.ReplaceOrInsert(item{p.low, p})
}

// dirty is a page that is not in the tree yet: older is there in its place.
type dirty struct{ page, older *page }

// page returns the page that covers key, as the Store knows it.
func (s *Store) page(key []byte) *page { return leaf(s.tree, key).page.latest() }

// current returns the page of it as the Store or a View sees it. Only the Store may look at what is newer.
func (st *state) current(it item) *page {
	if st.unpublished {
		return it.page.latest()
	}
	return it.page
}

// drop takes p out of the tree; the page before it covers its keys from now on.
func (s *Store) drop(p *page) {
	if p.epoch == s.epoch {
		p.merged = true // else it is not in dirty, and published: hands off
	}
	s.tree.Delete(item{low: p.low})
}

// insertKey adds a key that the index does not have to page p, which covers it, at place i.
func (s *Store) insertKey(p *page, i int, key []byte, e entry) {
	p = s.own(p)
	if len(p.ents) < pageKeysMax {
		p.insert(i, key, e)
		return
	}
	// Keys that arrive in order leave full pages behind; any other place splits the page in half.
	at := len(p.ents) / 2
	if i == len(p.ents) {
		at = i
	}
	var low string
	if at < len(p.ents) {
		low = string(p.key(at))
	} else {
		// The new page covers everything after the full one. Otherwise each key in falling order would get a page.
		low = string(p.key(at-1)) + "\x00"
	}
	right := p.part(low, at, len(p.ents), s.epoch)
	left := p
	if at < len(p.ents) {
		left = p.part(p.low, 0, at, s.epoch)
		p.merged = true
		s.place(left)
	}
	s.place(right)
	if i > at || at == i && string(key) >= right.low {
		right.insert(i-at, key, e)
	} else {
		left.insert(i, key, e)
	}
}

// refresh puts the pages that changed since the last Publish into the tree.
func (s *Store) refresh() {
	for _, d := range s.dirty {
		d.older.newer = nil // an old view must not keep what came after it
		if p := d.page; !p.merged {
			s.tree.ReplaceOrInsert(item{p.low, p})
		}
	}
	clear(s.dirty)
	s.dirty = s.dirty[:0]
}
