package mvcc

import (
	"bytes"
	"math"
)

// newest is a revision above all: a read at it sees every key's newest record, those of the running
// transaction included.
const newest = math.MaxInt64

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

// part is a page's share of a span: its entries [lo, hi).
type part struct {
	page   *page
	lo, hi int
}

// cut returns the part of p within [from, to). A nil bound does not limit it.
func (p *page) cut(from, to []byte) part {
	c := part{page: p, hi: len(p.ents)}
	if from != nil {
		c.lo = p.place(from)
	}
	if to != nil {
		c.hi = p.place(to)
	}
	return c
}

// settled reports whether the summary also holds at revision rev.
func (sum *summary) settled(rev int64) bool { return sum.highest <= rev }

// count returns the number of keys of sp at revision rev.
func (st *state) count(sp span, rev int64) (n int64) {
	st.tree.walk(sp, ascending, func(sum *summary) bool {
		if sum.settled(rev) {
			n += sum.live
		}
		return sum.settled(rev)
	}, func(p part) bool {
		for i := p.lo; i < p.hi; i++ {
			if _, _, ok := p.page.at(i, rev); ok {
				n++
			}
		}
		return true
	})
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
func (st *state) visit(sp span, rev int64, fn func(f found) bool) { st.visitIn(ascending, sp, rev, fn) }

// visitIn is visit in either direction.
func (st *state) visitIn(d direction, sp span, rev int64, fn func(f found) bool) {
	allDeleted := func(sum *summary) bool { return sum.settled(rev) && sum.live == 0 }
	st.tree.walk(sp, d, allDeleted, func(p part) bool {
		for k := range p.hi - p.lo {
			i := d.nth(k, p.lo, p.hi)
			r, own, ok := p.page.at(i, rev)
			if ok && !fn(found{page: p.page, i: i, record: r, newest: own}) {
				return false
			}
		}
		return true
	})
}

// own returns p, or a copy in its place if a view shows p. The caller may change it until the next read of the index.
func (s *Store) own(p *page) *page {
	s.part()
	if p.epoch != s.epoch {
		p = p.copy(s.epoch)
	}
	s.place(p)
	return p
}

// place puts p into the tree, which is not the last view's any more.
func (s *Store) place(p *page) { s.tree.put(p) }

// page returns the page that covers key.
func (s *Store) page(key []byte) *page { return s.tree.page(key) }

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
		s.place(left)
	}
	s.place(right)
	if i > at || at == i && string(key) >= right.low {
		right.insert(i-at, key, e)
	} else {
		left.insert(i, key, e)
	}
}
