package mvcc

import "hash/crc32"

// HistorySum adds up the checksums of the records that a read at revision first sees, and of all changes after it up to
// revision last. Unlike the stored sum, it is equal on stores that have applied the same entries, whatever the progress
// of their compactions. It reads only the index.
func (v *View) HistorySum(first, last int64) (sum uint64, err error) {
	switch {
	case v.ended:
		return 0, ErrEnded
	case last > v.rev:
		return 0, ErrFutureRev
	case first < v.compactRev || first > last:
		return 0, ErrCompacted
	}
	v.tree.Ascend(func(it item) bool {
		for i := range it.page.ents {
			sum += it.page.historySum(i, first, last)
		}
		return true
	})
	return sum, nil
}

func (p *page) historySum(i int, first, last int64) (sum uint64) {
	if r, ok := p.survivor(i, first); ok {
		sum = mix(r.main, r.sum)
	}
	newest := p.entry(i).record()
	if newest.main <= first {
		return sum
	}
	add := func(r record) {
		switch {
		case r.main <= first || r.main > last:
		case r.deleted(): // the index has no checksum of a tombstone
			sum += mix(r.main, crc32.Checksum(p.key(i), castagnoli))
		default:
			sum += mix(r.main, r.sum)
		}
	}
	for _, r := range p.past(i) {
		add(r)
	}
	add(newest)
	return sum
}

// mix spreads a record's checksum over 64 bits. A CRC is linear, so similar changes could cancel in a plain sum.
func mix(revision int64, checksum uint32) uint64 {
	x := (uint64(revision)<<32 | uint64(checksum)) * 0x9e3779b97f4a7c15
	return (x ^ x>>32) * 0xbf58476d1ce4e5b9
}
