package usage

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"sluice/stages/apply/mvcc"
)

// Bounds on the work of one report.
const (
	scanPerPrefixMax = 1000 // children of one prefix that are listed one by one
	scanMax          = 4000 // the same for the whole report
	probes           = 1000 // beyond those, a child is found if it has one part in this many of the bytes or writes
	nameBytesMax     = 256  // of a row's prefix, after the query's
)

// Which rows are shown below the first level when the query has no depth.
const (
	shareLarge  = 0.1  // a prefix with this share is broken down, and a key or a stem is shown
	shareSmall  = 0.01 // a directory with this share is shown
	siblingsFew = 10   // and so is one among this many
)

func size(u mvcc.Usage) int64   { return u.LiveBytes + u.HistoryBytes }
func writes(u mvcc.Usage) int64 { return u.Writes }

type kind uint8

const (
	directory kind = iota // a prefix that ends with a slash
	stem                  // any other prefix
	singleKey
)

type name struct {
	prefix string
	kind   kind
}

// node is a candidate for a row.
type node struct {
	name
	from, to mvcc.Usage // the census's running totals before and after its keys
	level    int
	share    float64 // of the query's bytes or writes, whichever is higher
}

func (n *node) usage() mvcc.Usage { return n.to.Minus(n.from) }

// core finds the prefixes for one query. Its work does not depend on how many keys or prefixes there are.
type core struct {
	census    *mvcc.Census
	query     Query
	total     mvcc.Usage
	scanned   int
	seen      map[name]bool
	truncated bool
}

// analyse reports on a view, with the writes after the revision base.
func analyse(v *mvcc.View, base int64, q Query) Report {
	c := core{census: v.Census(base), query: q, seen: map[name]bool{}}
	root := c.measure(name{q.Prefix, stem})
	c.total = root.usage()
	chosen := c.choose(root)
	slices.SortFunc(chosen, func(a, b *node) int {
		return cmp.Or(strings.Compare(a.prefix, b.prefix), cmp.Compare(a.kind, b.kind))
	})
	return Report{
		Revision: v.Revision(), CompactRevision: max(v.CompactRevision(), 0),
		Total: newRow(q.Prefix, c.total), Rows: appendTree([]Row{}, chosen, 1), Truncated: c.truncated,
	}
}

// choose takes the candidate with the highest share and adds its children to the candidates, up to the row limit.
func (c *core) choose(root *node) (chosen []*node) {
	for candidates := c.children(root); len(candidates) > 0; {
		if len(chosen) == cmp.Or(c.query.Limit, limitDefault) {
			c.truncated = true
			break
		}
		n := slices.MaxFunc(candidates, func(a, b *node) int { return cmp.Compare(a.share, b.share) })
		candidates = slices.DeleteFunc(candidates, func(o *node) bool { return o == n })
		chosen = append(chosen, n)
		deeper := n.level < c.query.Depth || c.query.Depth == 0 && n.share >= shareLarge
		if deeper && n.kind != singleKey && len(n.prefix) < c.nameMax() {
			candidates = append(candidates, c.children(n)...)
		}
	}
	return chosen
}

func (c *core) nameMax() int { return len(c.query.Prefix) + nameBytesMax }

// children returns the new candidates one level below parent.
func (c *core) children(parent *node) (kept []*node) {
	requested := parent.level < max(c.query.Depth, 1)
	limit := siblingsFew
	if requested {
		limit = max(limit, min(scanPerPrefixMax, scanMax-c.scanned))
	}
	found, complete := c.scan(parent, limit)
	if len(found) == 1 && parent.prefix != "" {
		if only := found[0]; only.kind == stem && len(only.prefix) < c.nameMax() {
			only.level = parent.level // its row would repeat the parent's
			return c.children(only)
		}
	}
	if !complete {
		c.truncated = c.truncated || requested
		found = append(found, c.probe(parent, found[len(found)-1].to)...)
	}
	for _, n := range found {
		var shown bool
		switch {
		case requested:
			shown = complete || n.share >= 1.0/probes
		case n.kind == directory:
			shown = complete || n.share >= shareSmall
		default:
			shown = n.share >= shareLarge
		}
		if shown && !c.seen[n.name] {
			c.seen[n.name] = true
			kept = append(kept, n)
		}
	}
	return kept
}

// scan returns the first children of parent in key order, skipping over the keys of each.
func (c *core) scan(parent *node, limit int) (found []*node, complete bool) {
	for offset := size(parent.from); offset < size(parent.to); offset = size(found[len(found)-1].to) {
		if len(found) == limit {
			return found, false
		}
		c.scanned++
		found = append(found, c.child(parent, c.census.Find(size, offset)))
	}
	return found, true
}

// probe returns the children at even intervals of bytes and of writes, starting at a running total. It cannot miss a
// child that is larger than an interval.
func (c *core) probe(parent *node, from mvcc.Usage) (found []*node) {
	for _, measure := range []func(mvcc.Usage) int64{size, writes} {
		interval := max(measure(c.total)/probes, 1)
		for offset := measure(from); offset < measure(parent.to); {
			n := c.child(parent, c.census.Find(measure, offset))
			found = append(found, n)
			offset = max(offset+interval, measure(n.to))
		}
	}
	return found
}

// child returns the child of parent that contains key.
func (c *core) child(parent *node, key []byte) *node {
	length, k := segment(key[len(parent.prefix):])
	n := c.measure(c.name(key[:len(parent.prefix)+length], k))
	if n.kind == stem || n.kind == directory && c.query.Depth == 0 {
		first, last := c.census.Find(size, size(n.from)), c.census.Find(size, size(n.to)-1)
		switch shared := sharedDirectory(first, last); {
		case c.query.Depth == 0 && len(shared) > len(n.prefix): // skip levels that have only one child
			n.name = c.name(shared, directory)
		case n.kind == stem && bytes.Equal(first, last):
			n.name = c.name(key, singleKey)
		}
	}
	n.level = parent.level + 1
	u := n.usage()
	n.share = max(float64(size(u))/float64(size(c.total)), float64(u.Writes)/float64(max(c.total.Writes, 1)))
	return n
}

// name shortens a long prefix or key to a stem.
func (c *core) name(prefix []byte, k kind) name {
	if len(prefix) > c.nameMax() {
		return name{string(prefix[:c.nameMax()]), stem}
	}
	return name{string(prefix), k}
}

func (c *core) measure(of name) *node {
	n := &node{name: of, from: c.census.Below([]byte(of.prefix)), to: c.census.Total()}
	if of.kind == singleKey {
		n.to = c.census.Below([]byte(of.prefix + "\x00"))
	} else if end := PrefixEnd(of.prefix); end != nil {
		n.to = c.census.Below(end)
	}
	return n
}

// segment returns the length of the next level in the rest of a key. It ends after a slash, not counting leading ones.
// Keys without one are grouped by a leading binary byte, at other punctuation, or by a leading word, as in "job1234".
func segment(rest []byte) (length int, k kind) {
	const wordBytesMin = 3 // hexadecimal IDs often start with fewer letters
	text := bytes.TrimLeft(rest, "/")
	start := len(rest) - len(text)
	if i := bytes.IndexByte(text, '/'); i >= 0 {
		return start + i + 1, directory
	}
	if r, _ := utf8.DecodeRune(text); len(text) > 0 && (r == utf8.RuneError || unicode.IsControl(r)) {
		return start + 1, stem
	}
	if i := bytes.IndexAny(text, ":._-|#"); i >= 0 {
		return start + i + 1, stem
	}
	if i := bytes.IndexFunc(text, func(r rune) bool { return !unicode.IsLetter(r) }); i >= wordBytesMin {
		return start + i, stem
	}
	return len(rest), singleKey
}

// sharedDirectory returns the longest common prefix of a and b that ends with a slash.
func sharedDirectory(a, b []byte) []byte {
	n := 0
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return a[:bytes.LastIndexByte(a[:n], '/')+1]
}

// appendTree appends the rows for nodes, which are sorted by prefix, in the order of Report.Rows.
func appendTree(rows []Row, nodes []*node, depth int) []Row {
	var subtrees [][]*node
	for len(nodes) > 0 {
		n := 1
		for n < len(nodes) && nodes[0].kind != singleKey && strings.HasPrefix(nodes[n].prefix, nodes[0].prefix) {
			n++
		}
		subtrees, nodes = append(subtrees, nodes[:n]), nodes[n:]
	}
	slices.SortStableFunc(subtrees, func(a, b []*node) int {
		return cmp.Compare(size(b[0].usage()), size(a[0].usage()))
	})
	for _, subtree := range subtrees {
		row := newRow(subtree[0].prefix, subtree[0].usage())
		row.IsKey, row.Depth = subtree[0].kind == singleKey, depth
		rows = appendTree(append(rows, row), subtree[1:], depth+1)
	}
	return rows
}

// largest returns up to n of the largest rows that do not overlap. A row with most of the store says little, so its
// children replace it if the n largest of them account for most of it.
func largest(r Report, n int) []Row {
	children := func(rows []Row, depth int) (found []Row) {
		for _, row := range rows {
			if row.Depth < depth || len(found) == n {
				break
			}
			if row.Depth == depth {
				found = append(found, row)
			}
		}
		return found
	}
	top := children(r.Rows, 1)
	// A row with most of the store is the first of its siblings, and so are all rows that include it.
	for i := 0; i < len(r.Rows) && r.Rows[i].Depth == i+1 && 2*r.Rows[i].Bytes() > r.Total.Bytes(); i++ {
		parts, sum := children(r.Rows[i+1:], i+2), int64(0)
		for _, part := range parts {
			sum += part.Bytes()
		}
		if 2*sum <= r.Rows[i].Bytes() || parts[0].IsKey {
			break
		}
		top = append(parts, top[1:]...)
	}
	slices.SortStableFunc(top, func(a, b Row) int { return cmp.Compare(b.Bytes(), a.Bytes()) })
	return top[:min(n, len(top))]
}
