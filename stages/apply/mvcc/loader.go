package mvcc

import (
	"bytes"
	"cmp"
	"slices"

	"golang.org/x/sync/errgroup"
)

// A batch has one record for every loadDivisor keys in the index, within these bounds. That gives each page a few, and
// keeps the batches small beside the index.
const (
	loadDivisor                    = 16
	loadRecordsMin, loadRecordsMax = 1 << 10, 1 << 18
	loadKeyBytes                   = 128 // the most key bytes per record, on average
)

// loadBatch holds checked records, whose keys are copied: only the scan may touch the file's mapping.
type loadBatch struct {
	keys    []byte
	entries []entry
	order   []loadKey
}

// loadKey is the part of an entry that sorting needs.
type loadKey struct{ from, to, entry uint32 }

// loader builds the index at a start. Records arrive in revision order, in which nearly every step of an insertion
// misses the CPU's cache. So it sorts them by key in batches, and inserts one batch while the next is read.
type loader struct {
	filling loadBatch
	limit   int // records in filling

	// These belong to the goroutine in inserting until Wait returns.
	inserting errgroup.Group
	store     *Store
	sorted    loadBatch
	keys      int
}

func (l *loader) add(key []byte, e entry) error {
	b := &l.filling
	from := len(b.keys)
	b.keys = append(b.keys, key...)
	b.order = append(b.order, loadKey{uint32(from), uint32(len(b.keys)), uint32(len(b.entries))})
	b.entries = append(b.entries, e)
	if len(b.entries) < l.limit && len(b.keys) < l.limit*loadKeyBytes {
		return nil
	}
	if err := l.swap(); err != nil {
		return err
	}
	l.inserting.Go(l.insert)
	return nil
}

// finish inserts the remaining records.
func (l *loader) finish() error {
	if err := l.swap(); err != nil {
		return err
	}
	return l.insert()
}

// swap sorts the batch that was being filled, and exchanges it for the previous one once that is inserted.
func (l *loader) swap() error {
	keys := l.filling.keys
	slices.SortFunc(l.filling.order, func(a, b loadKey) int {
		return cmp.Or(bytes.Compare(keys[a.from:a.to], keys[b.from:b.to]), cmp.Compare(a.entry, b.entry))
	})
	if err := l.inserting.Wait(); err != nil {
		return err
	}
	l.sorted, l.filling = l.filling, loadBatch{l.sorted.keys[:0], l.sorted.entries[:0], l.sorted.order[:0]}
	l.limit = min(max(l.keys/loadDivisor, loadRecordsMin), loadRecordsMax)
	return nil
}

func (l *loader) insert() error {
	for _, k := range l.sorted.order {
		known, err := l.store.restore(l.sorted.keys[k.from:k.to], l.sorted.entries[k.entry])
		if err != nil {
			return err
		}
		if !known {
			l.keys++
		}
	}
	return nil
}
