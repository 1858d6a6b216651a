package mvcc

import (
	"hash/crc32"
	"slices"
	"sync"
)

const (
	// runMin is the number of consecutive survivors from which seeking past them is cheaper than reading them.
	runMin = 8
	// skipMax is how many of them one step of a compaction hashes: some tenths of a millisecond.
	skipMax = 4096
)

// survivor is a record that a compaction leaves.
type survivor struct {
	record
	summed     bool // sum stands in for the record, which need not be read
	afterOther bool // a record to delete may lie between it and the survivor before it
}

func (s *survivor) continuesRun() bool { return s.summed && !s.afterOther }

// startsRun reports whether the first runMin survivors are adjacent in the backend, and need not be read.
func startsRun(rest []survivor) bool {
	if len(rest) < runMin || !rest[0].summed {
		return false
	}
	return !slices.ContainsFunc(rest[1:runMin], func(s survivor) bool { return !s.continuesRun() })
}

// survivors returns, in order, what a compaction at rev leaves of the records up to rev: for each key the newest one if
// it is no tombstone, and the tombstones of rev itself, which a watch from rev must still deliver. prev is the compaction
// before.
func survivors(tree *tree, prev, rev int64, readAll bool) []survivor {
	var keys int
	tree.Ascend(func(it item) bool {
		keys += len(it.page.ents)
		return true
	})
	keep, older := make([]survivor, 0, keys), 0
	var tombstones []revision
	tree.Ascend(func(it item) bool {
		p := it.page
		for i := range p.ents {
			if r, newest, ok := p.at(i, rev); ok {
				keep = append(keep, survivor{record: r, summed: newest})
			}
			tombstones = p.tombstonesOf(i, rev, tombstones[:0])
			for _, t := range tombstones {
				keep = append(keep, survivor{record: record{main: t.main, sub: t.sub}})
			}
			older += p.unreachable(i, rev)
		}
		return true
	})
	slices.SortFunc(keep, func(a, b survivor) int { return a.revision().compare(b.revision()) })
	if readAll || older > len(keep) { // then reading all costs no more than twice the change
		for i := range keep {
			keep[i].summed = false
		}
	} else {
		markOthers(tree, rev, keep)
		for i := 1; i < len(keep); i++ { // the index may have forgotten tombstones of prev, which the backend has kept
			keep[i].afterOther = keep[i].afterOther || keep[i-1].main <= prev && prev <= keep[i].main
		}
	}
	return keep
}

// markOthers notes where the records up to rev that are not in keep lie. Only the newest record of a live key is sure
// to be in it.
func markOthers(tree *tree, rev int64, keep []survivor) {
	mark := func(r revision) {
		i, kept := slices.BinarySearchFunc(keep, r, func(s survivor, r revision) int { return s.revision().compare(r) })
		if !kept && i < len(keep) {
			keep[i].afterOther = true
		}
	}
	tree.Ascend(func(it item) bool {
		for i := range it.page.ents {
			for _, r := range it.page.past(i) {
				if r.main > rev {
					break
				}
				mark(r.revision())
			}
			if e := it.page.entry(i); e.deleted() && e.main <= rev {
				mark(e.revision())
			}
		}
		return true
	})
}

// sumOf returns the CRC-32C of a record's key and value in the backend.
func sumOf(key, value []byte) uint32 {
	return crc32.Update(crc32.Update(0, castagnoli, key), castagnoli, value)
}

// appendSum returns the CRC-32C of two byte strings in a row, from their own and the length of the second. A CRC is
// linear: appending n bytes multiplies it by x^(8n) and adds the CRC of those bytes.
func appendSum(first, second, secondBytes uint32) uint32 {
	for place, n := 0, secondBytes; n > 0; place, n = place+1, n>>8 {
		first = multiply(first, shifts()[place][n&0xff])
	}
	return first ^ second
}

// shifts holds x^(8 * digit * 256^place).
var shifts = sync.OnceValue(func() *[4][256]uint32 {
	const one, oneByte = 1 << 31, 1 << 23 // the bits are reflected, as in package crc32
	var table [4][256]uint32
	step := uint32(oneByte)
	for place := range table {
		power := uint32(one)
		for digit := range table[place] {
			table[place][digit], power = power, multiply(power, step)
		}
		step = power
	}
	return &table
})

// multiply multiplies two polynomials modulo that of CRC-32C.
func multiply(a, b uint32) (product uint32) {
	for ; a != 0; a <<= 1 {
		product ^= b & -(a >> 31)
		b = b>>1 ^ crc32.Castagnoli&-(b&1)
	}
	return product
}
