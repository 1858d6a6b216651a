package mvcc

import (
	"bytes"
	"cmp"
	"slices"
)

// selection keeps the first rows of a sorted response. With a limit, it holds at most twice that many, so that finding
// the oldest key of a range, as a lock does, neither collects nor sorts the range. Equal rows keep their order.
type selection struct {
	limit     int64 // 0 or less is no limit
	direction direction
	rows      []sortRow
	more      bool // a row beyond the limit was dropped; rows[limit-1] is the last one that made the cut
}

func (s *selection) compare(a, b sortRow) int {
	c := cmp.Compare(a.number, b.number)
	if c == 0 {
		c = bytes.Compare(a.bytes, b.bytes)
	}
	if s.direction == descending {
		return -c
	}
	return c
}

func (s *selection) add(row sortRow) {
	if s.more && s.compare(row, s.rows[s.limit-1]) >= 0 {
		return
	}
	s.rows = append(s.rows, row)
	if s.limit > 0 && int64(len(s.rows))/2 >= s.limit {
		s.sort()
	}
}

// sort orders the rows and drops those beyond the limit.
func (s *selection) sort() {
	slices.SortStableFunc(s.rows, s.compare)
	if s.limit > 0 && int64(len(s.rows)) > s.limit {
		s.rows, s.more = s.rows[:s.limit], true
	}
}
