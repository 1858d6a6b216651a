package format

import (
	"cmp"
	"iter"
	"slices"
)

// Catalog is the bases and segments of one history, linked by their names.
//
// Each segment continues a base or another segment. Two uploaders can continue the same one, so segments form a tree,
// and a chain follows its longest branch.
type Catalog struct {
	Chains   []Chain // one per base, oldest first
	segments []link  // by last index
}

// link is a segment and its longest continuation.
type link struct {
	Segment
	next *link
	end  *link
}

// Chain is a base and the entries after it. It runs on past later bases.
type Chain struct {
	Base  Base
	first *link
}

// NewCatalog links the given names of BaseDir and LogDir. It ignores other files.
func NewCatalog(baseNames, segmentNames []string) *Catalog {
	c := &Catalog{}
	for _, name := range slices.Sorted(slices.Values(segmentNames)) {
		if s, ok := ParseSegment(name); ok {
			c.segments = append(c.segments, link{Segment: s})
		}
	}
	for _, name := range slices.Sorted(slices.Values(baseNames)) {
		if b, ok := ParseBase(name); ok {
			c.Chains = append(c.Chains, Chain{Base: b})
		}
	}
	continuations := map[Position]*link{}
	for i := range slices.Backward(c.segments) {
		l := &c.segments[i]
		l.end = l
		if next := continuations[l.Position]; next != nil && next.ApplyVersion == l.ApplyVersion {
			l.next, l.end = next, next.end
		}
		continuations[l.From] = longer(continuations[l.From], l)
		c.attach(l)
	}
	return c
}

// longer prefers b on a tie. It ends earlier, so its times are at least as fine.
func longer(a, b *link) *link {
	if a != nil && a.end.Index > b.end.Index {
		return a
	}
	return b
}

// attach offers l to the bases whose next entry it holds.
func (c *Catalog) attach(l *link) {
	i, _ := slices.BinarySearchFunc(c.Chains, l.From.Index, func(ch Chain, index uint64) int {
		return cmp.Compare(ch.Base.Index, index)
	})
	for ; i < len(c.Chains) && c.Chains[i].Base.Index < l.Index; i++ {
		ch := &c.Chains[i]
		if ch.Base.ApplyVersion == l.ApplyVersion && (ch.Base.Index > l.From.Index || ch.Base.Matches(l.From)) {
			ch.first = longer(ch.first, l)
		}
	}
}

// Segments returns the chain's segments in order. The first may begin before the base.
func (ch Chain) Segments() iter.Seq[Segment] {
	return func(yield func(Segment) bool) {
		for l := ch.first; l != nil && yield(l.Segment); l = l.next {
		}
	}
}

// End returns the chain's last point.
func (ch Chain) End() Point {
	if ch.first == nil {
		return ch.Base.Point
	}
	return ch.first.end.Point
}

// Newest returns the last point of any object, whether or not a chain reaches it.
func (c *Catalog) Newest() (p Point) {
	if n := len(c.Chains); n > 0 {
		p = c.Chains[n-1].Base.Point
	}
	if n := len(c.segments); n > 0 && c.segments[n-1].Index > p.Index {
		p = c.segments[n-1].Point
	}
	return p
}

// Range is an interval in which every point can be restored.
type Range struct {
	First, Last Point
	Bases       int
}

// Ranges returns the restorable ranges, oldest first.
func (c *Catalog) Ranges() (ranges []Range) {
	for _, ch := range c.Chains {
		n := len(ranges)
		if n == 0 || ranges[n-1].Last.Index < ch.Base.Index || ranges[n-1].Last.ApplyVersion != ch.Base.ApplyVersion {
			ranges = append(ranges, Range{First: ch.Base.Point, Last: ch.End(), Bases: 1})
			continue
		}
		r := &ranges[n-1]
		r.Bases++
		if ch.End().Index > r.Last.Index {
			r.Last = ch.End()
		}
	}
	return ranges
}

// Holes returns the segments whose predecessor is lost. A gap before a base is no hole: the uploader fell behind there.
// Neither are the segments of a base whose upload was abandoned, if a later base has replaced it.
func (c *Catalog) Holes() (after []Segment) {
	ranges, ends := c.Ranges(), map[Position]bool{}
	for _, l := range c.segments {
		ends[l.Position] = true
		restorable := slices.ContainsFunc(ranges, func(r Range) bool {
			return r.First.Index <= l.From.Index && l.From.Index <= r.Last.Index
		})
		if ends[l.From] || restorable || len(ranges) == 0 || l.From.Index < ranges[0].First.Index {
			continue
		}
		if l.From.Hash != 0 || l.From.Index > ranges[len(ranges)-1].First.Index {
			after = append(after, l.Segment)
		}
	}
	return after
}
