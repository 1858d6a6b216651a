package backend

import (
	"cmp"
	"context"
	"os"

	"sluice/stages/apply/backend/internal/boltfile"
)

// ErrNewerVersion matches the error for a database whose storage version is newer than this program.
var ErrNewerVersion = errUnsupported

// residentBytesMax is how many bytes ReadFile reads before it drops its mapping from resident memory.
const residentBytesMax = 32 << 20

// FileInfo describes the newest transaction of a database file.
type FileInfo struct {
	Index, Term  uint64 // the consistent index and its term
	LastKey      []byte // of bucket Key, nil if that is empty; valid as long as the Reader
	MetaPageLost bool   // one of the two meta pages is invalid, so there may have been a newer transaction
}

// ReadFile checks the pages, buckets and checksum of the database in h, then calls fn with its contents. It does not
// use bbolt, takes no lock and writes nothing. A failed check, a read fault or an error of fn is a *DamageError.
//
// progress receives the size of each page read.
func ReadFile(ctx context.Context, h *os.File, progress func(bytes int), fn func(Reader, FileInfo) error) error {
	var meta metadata
	err := inspect(h, func(tree *boltfile.File) (err error) {
		data, resident := tree.Bytes(), 0
		tree.Observe(func(bytes int) error {
			resident += bytes
			if resident >= residentBytesMax {
				leaveOut(address(data), uintptr(len(data)))
				resident = 0
			}
			progress(bytes)
			return ctx.Err()
		})
		if err := verify(tree); err != nil {
			return err
		}
		if meta, err = readMeta(tree); err != nil || meta.unsupported != nil {
			return err
		}
		last, err := lastRevision(tree)
		if err != nil {
			return err
		}
		r := &treeReader{tree: tree}
		err = fn(r, FileInfo{
			Index: meta.index, Term: meta.term, LastKey: last, MetaPageLost: !tree.BothMetaPagesValid(),
		})
		return cmp.Or(r.err, err)
	})
	return cmp.Or(ctx.Err(), err, meta.unsupported)
}

// treeReader is a Reader for one goroutine. It records its first error, and a failed read looks like missing data.
type treeReader struct {
	tree *boltfile.File
	err  error
}

func (r *treeReader) bucket(b Bucket) boltfile.Bucket {
	pages, err := r.tree.Bucket([]byte(b.String()))
	r.err = cmp.Or(r.err, err)
	return pages
}

func (r *treeReader) Get(b Bucket, key []byte) []byte {
	value, err := r.bucket(b).Get(key)
	r.err = cmp.Or(r.err, err)
	return value
}

func (r *treeReader) Scan(b Bucket, from, to []byte, fn func(key, value []byte) bool) {
	c := r.bucket(b).Seek(from)
	for c.Key != nil && (to == nil || string(c.Key) < string(to)) && fn(c.Key, c.Value) {
		c.Next()
	}
	r.err = cmp.Or(r.err, c.Err())
}
