package undo

import (
	"bytes"
	"cmp"
	"slices"

	"sluice/internal/keyscan"
)

// span is a single key, or the keys in [key, end), as in a range request.
type span struct{ key, end []byte }

func prefixSpan(prefix string) span {
	return span{key: []byte(cmp.Or(prefix, "\x00")), end: keyscan.End([]byte(prefix))}
}

func (s span) unbounded() bool { return bytes.Equal(s.end, []byte{0}) }

func (s span) contains(key []byte) bool {
	if s.end == nil {
		return bytes.Equal(key, s.key)
	}
	return bytes.Compare(key, s.key) >= 0 && (s.unbounded() || bytes.Compare(key, s.end) < 0)
}

// selection is a set of keys and prefixes, in key order. No key is in two of them.
type selection []span

// newSelection relies on two prefixes being either disjoint or nested.
func newSelection(spans []span) (all selection) {
	widestFirst := func(a, b span) int {
		if order := bytes.Compare(a.key, b.key); order != 0 {
			return order
		}
		return b.width() - a.width()
	}
	for _, s := range slices.SortedFunc(slices.Values(spans), widestFirst) {
		if len(all) == 0 || !all[len(all)-1].contains(s.key) {
			all = append(all, s)
		}
	}
	return all
}

// width orders the spans that start at the same key.
func (s span) width() int {
	switch {
	case s.end == nil:
		return 0
	case s.unbounded():
		return 2
	}
	return 1
}

func (all selection) contains(key []byte) bool {
	i, found := slices.BinarySearchFunc(all, key, func(s span, key []byte) int { return bytes.Compare(s.key, key) })
	return found || i > 0 && all[i-1].contains(key)
}

// cover returns one range that includes all the keys.
func (all selection) cover() span {
	last := all[len(all)-1]
	if last.end == nil {
		last.end = append(slices.Clone(last.key), 0)
	}
	return span{all[0].key, last.end}
}
