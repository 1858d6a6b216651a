package backend

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"syscall"
	"unsafe"

	bolt "go.etcd.io/bbolt"

	"sluice/internal/progress"
	"sluice/stages/apply/backend/internal/boltfile"
)

// inspect maps a file that bbolt has not opened and calls fn with its newest transaction. An error of fn is damage.
func inspect(h *os.File, fn func(*boltfile.File) error) (err error) {
	info, err := h.Stat()
	if err != nil {
		return err
	}
	m := newMonitor(h.Name())
	if info.Size() == 0 {
		return m.report(errEmpty)
	}
	if info.Size() > math.MaxInt {
		return fmt.Errorf("file of %d bytes is too large to map", info.Size())
	}
	// Nothing is written, so a private mapping is as good, and FUSE mounts with direct I/O allow no other.
	data, err := syscall.Mmap(int(h.Fd()), 0, int(info.Size()), syscall.PROT_READ, syscall.MAP_PRIVATE)
	if err != nil {
		return fmt.Errorf("map: %w", err)
	}
	defer func() { err = errors.Join(err, syscall.Munmap(data)) }()
	m.track(nil, data)
	return m.check(func() error {
		tree, err := boltfile.Open(data)
		if err != nil {
			return err
		}
		if !fitsInCache(info.Size()) { // what the kernel reads around a fault would be evicted before its turn
			adviseRandom(data)
			tree.ReadAhead(func(offset, size int64) { readAhead(h, offset, size) })
		}
		return fn(tree)
	})
}

// verify checks all pages, the set of buckets and the checksum.
func verify(tree *boltfile.File) error { return verifyPages(tree, nil) }

// checkingPages is the name of that step in the log.
const checkingPages = "checking the database's pages"

// verifyPages is verify with progress.
func verifyPages(tree *boltfile.File, step *progress.Step) error {
	err := tree.VerifyPages(func(bytes int64) error {
		step.Add(bytes)
		return nil
	})
	if err != nil && !errors.Is(err, ErrFreelist) {
		return err
	}
	return cmp.Or(verifyContent(tree), err)
}

func verifyContent(tree *boltfile.File) error {
	if err := checkBuckets(tree); err != nil {
		return err
	}
	return verifyChecksum(tree)
}

// checkBuckets allows missing buckets only in a database whose first start was interrupted: one without an applied
// entry, a record or a bucket of another name.
func checkBuckets(tree *boltfile.File) error {
	missing, unknown := slices.Clone(bucketNames[:]), false
	err := tree.Root().Each(func(name, _ []byte) {
		if i := slices.Index(missing, string(name)); i >= 0 {
			missing = slices.Delete(missing, i, i+1)
		} else {
			unknown = true
		}
	})
	if err != nil || len(missing) == 0 {
		return err
	}
	meta, err := readMeta(tree)
	if err != nil {
		return err
	}
	last, err := lastRevision(tree)
	if err == nil && (unknown || meta.index > 0 || last != nil) {
		err = fmt.Errorf("bucket %q is missing", missing[0])
	}
	return err
}

func lastRevision(tree *boltfile.File) ([]byte, error) {
	records, err := tree.Bucket([]byte(Key.String()))
	if err != nil {
		return nil, err
	}
	return records.LastKey()
}

// mapping returns the first size bytes of bbolt's mapping, valid until the next remap. Only the writer calls it.
func (f *file) mapping(size int64) []byte {
	return unsafe.Slice((*byte)(unsafe.Add(nil, f.db.Info().Data)), min(size, math.MaxInt))
}

// tree returns the pages of a read transaction, valid until it ends. bbolt advises random access on its mapping, so
// without read-ahead a walk would wait for each uncached page in turn.
func (f *file) tree(tx *bolt.Tx) *boltfile.File {
	data := f.mapping(tx.Size())
	f.monitor.track(f, data)
	tree := boltfile.At(data, f.db.Info().PageSize, uint64(tx.Cursor().Bucket().Root()), uint64(tx.ID()))
	tree.ReadAhead(func(offset, size int64) { readAhead(f.handle, offset, size) })
	return tree
}

// checkNewest checks that the file still holds its last commit and calls fn with it. An error of fn is damage. Only
// the writer calls it, before it begins a transaction: with a damaged meta page bbolt would silently continue from the
// previous commit, and a write to a truncated file would turn the lost part into zeros.
func (f *file) checkNewest(fn func(*boltfile.File) error) error {
	info, err := f.handle.Stat()
	if err != nil {
		return err
	}
	return f.monitor.check(func() error {
		tree, err := boltfile.Open(f.mapping(info.Size()))
		if err != nil {
			return err
		}
		if tree.TxID() < f.txID {
			return fmt.Errorf("the meta page of transaction %d is no longer valid", f.txID)
		}
		f.txID = tree.TxID()
		return fn(tree)
	})
}

// walkWrites checks the pages that a commit of set may rewrite, and records their sizes in pages unless that is nil.
func walkWrites(tree *boltfile.File, set []*buffer, pages map[uint64]int) (err error) {
	root := boltfile.WriteCheck{Bucket: tree.Root()}
	var checks [buckets]boltfile.WriteCheck
	for i, name := range bucketNames {
		if err := root.Key([]byte(name)); err != nil {
			return err
		}
		checks[i].Pages = pages
		if checks[i].Bucket, err = tree.Bucket([]byte(name)); err != nil {
			return err
		}
	}
	for _, b := range set {
		if err := b.changes(func(c change) error { return checks[c.bucket].Key(c.key) }); err != nil {
			return err
		}
	}
	return nil
}

// diagnose turns a panic inside bbolt into an error. It reports damage only if the file shows some.
func (f *file) diagnose(panicked any) error {
	if f.monitor.explains(panicked) || errors.Is(f.checkNewest(verify), ErrDamaged) {
		return f.monitor.damage()
	}
	return fmt.Errorf("bbolt: %v", panicked)
}

// verify checks the whole file as of t. Any goroutine that holds t may call it.
func (t *txn) verify() error {
	t.readInOrder(nil)
	return t.file.monitor.check(func() error { return verify(t.tree) })
}
