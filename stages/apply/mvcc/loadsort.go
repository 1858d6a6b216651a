package mvcc

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
)

// sortKey is a record as Load sorts it: by key, and records of one key by their place.
type sortKey struct {
	word  uint64 // eight bytes of the key behind what its group shares, zeros behind its end
	block uint32 // that holds the key
	at    uint32 // of the key in it
	bytes uint32 // of the key
	place uint32 // among the records, which are in revision order
}

// keySort sorts keys as numbers, eight bytes at a time. Keys share long beginnings, so that a comparison of two
// reads far into both, each time from memory that is in no cache: for a few hundred thousand keys that is the
// better part of a start. Here a key is read about once for each eight bytes that tell it from others.
type keySort struct {
	blocks [][]byte  // that hold the keys
	spare  []sortKey // room for distribute
}

const (
	wordBytes    = 8
	groupMin     = 12  // a smaller group is sorted by plain comparison
	groupCounted = 400 // a larger one is distributed by its bytes' values, which costs less than comparisons then
)

func (s *keySort) key(k *sortKey) []byte { return s.blocks[k.block][k.at : k.at+k.bytes] }

func (s *keySort) same(a, b *sortKey) bool { return bytes.Equal(s.key(a), s.key(b)) }

// sort sorts ks, which are in the order of their places and whose keys all begin with the same depth bytes.
func (s *keySort) sort(ks []sortKey, depth int) {
	if len(ks) < groupMin {
		slices.SortFunc(ks, func(a, b sortKey) int {
			return cmp.Or(bytes.Compare(s.key(&a)[depth:], s.key(&b)[depth:]), cmp.Compare(a.place, b.place))
		})
		return
	}
	// Without this a group could be as deep as its keys are long. With it every pass tells keys apart.
	depth += s.shared(ks, depth)
	for i := range ks {
		ks[i].word = s.word(&ks[i], depth)
	}
	// Zeros that belong to a key and those behind an end are told apart by where keys end, if within the word.
	open := uint32(depth + wordBytes + 1)
	if len(ks) >= groupCounted {
		s.distribute(ks, open)
	} else {
		slices.SortFunc(ks, func(a, b sortKey) int {
			switch {
			case a.word < b.word:
				return -1
			case a.word > b.word:
				return 1
			}
			return cmp.Or(cmp.Compare(min(a.bytes, open), min(b.bytes, open)), cmp.Compare(a.place, b.place))
		})
	}
	for i := 0; i < len(ks); {
		j := i + 1
		for j < len(ks) && ks[j].word == ks[i].word && min(ks[j].bytes, open) == min(ks[i].bytes, open) {
			j++
		}
		if j-i > 1 && ks[i].bytes >= open {
			s.sort(ks[i:j], depth+wordBytes)
		}
		i = j
	}
}

// distribute sorts ks by their words, and equal words by where keys end, up to open. It goes from the least digit to
// the first, passes over those that all keys have in common, and keeps the order of what is equal.
func (s *keySort) distribute(ks []sortKey, open uint32) {
	if len(s.spare) < len(ks) {
		s.spare = make([]sortKey, len(ks))
	}
	from, to := ks, s.spare[:len(ks)]
	for n := range wordBytes + 1 {
		first, same := from[0].digit(n, open), true
		var next [256]int
		for i := range from {
			d := from[i].digit(n, open)
			next[d]++
			same = same && d == first
		}
		if same {
			continue
		}
		at := 0
		for d, count := range next {
			next[d], at = at, at+count
		}
		for i := range from {
			d := from[i].digit(n, open)
			to[next[d]] = from[i]
			next[d]++
		}
		from, to = to, from
	}
	if &from[0] != &ks[0] {
		copy(ks, from)
	}
}

// digit is the nth least digit that a word is sorted by: first where the key ends, then the word's bytes.
func (k *sortKey) digit(n int, open uint32) byte {
	if n == 0 {
		return byte(wordBytes + 1 - (open - min(k.bytes, open)))
	}
	return byte(k.word >> (8 * (n - 1)))
}

// word returns the bytes of k's key at depth.
func (s *keySort) word(k *sortKey, depth int) uint64 {
	rest := s.key(k)[depth:]
	if len(rest) >= wordBytes {
		return binary.BigEndian.Uint64(rest)
	}
	var w [wordBytes]byte
	copy(w[:], rest)
	return binary.BigEndian.Uint64(w[:])
}

// shared returns how many bytes behind depth all keys have in common.
func (s *keySort) shared(ks []sortKey, depth int) int {
	first := s.key(&ks[0])[depth:]
	for i := 1; i < len(ks) && len(first) > 0; i++ {
		k := s.key(&ks[i])[depth:]
		n := min(len(first), len(k))
		if bytes.Equal(first[:n], k[:n]) {
			first = first[:n]
			continue
		}
		for n = 0; first[n] == k[n]; n++ {
		}
		first = first[:n]
	}
	return len(first)
}
