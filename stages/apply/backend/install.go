package backend

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"sluice/internal/progress"
	"sluice/stages/apply/backend/internal/boltfile"
)

// Install replaces the database by the file at path, a database that came from the leader and is as of the entry at
// index, and discards what was not sealed. Snapshots acquired before go on showing the old state. The file must lie
// on the same file system, durable; it is renamed.
//
// Apply alone calls it. A running defragmentation ends with ErrSuperseded. On an error, which a file as of another
// entry is too, the old database stays in place, but for a rename that cannot be made durable.
func (b *Backend) Install(ctx context.Context, path string, index uint64) error {
	if err := b.Flush(ctx); err != nil { // what is sealed is on its way already
		return err
	}
	b.current = newBuffer(0)
	b.openBytes.Store(0)
	b.pending.Store(false)
	b.many.Store(false)
	done := make(chan error, 1)
	if err := b.ask(ctx, install{path, index, done}, done); err != nil {
		return err
	}
	b.index, b.term = b.Durable()
	b.last = Seal{Index: b.index, Term: b.term}
	return nil
}

// install does Install's work. Run calls it; its error ends Run.
func (b *Backend) install(m install) error {
	var f *file
	index, err := indexOf(m.path, checkBuckets) // openWhole checks the rest
	if err == nil && index != m.index {
		err = fmt.Errorf("the database ends at entry %d", index)
	}
	var term uint64
	if err == nil {
		f, index, term, err = openWhole(&b.cfg, m.path)
	}
	if err == nil {
		if err = os.Rename(m.path, b.cfg.Path); err == nil && !b.cfg.UnsafeNoFsync {
			err = syncDir(filepath.Dir(b.cfg.Path))
		}
		if err != nil {
			f.leave()
		}
	}
	if err != nil {
		m.done <- fmt.Errorf("install %s at entry %d: %w", m.path, m.index, err)
		return nil
	}
	b.endCopying()
	b.flushedIndex, b.flushedTerm = index, term
	err = b.swap(f, index, term)
	m.done <- err
	return err
}

// IndexOf returns the consistent index of the database at path, as whose copy a leader has sent it or which a start
// finds. It checks every page and returns a *DamageError for a damaged file. It changes nothing, and nobody may be
// writing to the file.
func IndexOf(path string) (index uint64, err error) { return Config{}.IndexOf(path) }

// IndexOf is the function of that name, with progress in the Logger.
func (cfg Config) IndexOf(path string) (index uint64, err error) {
	return indexOf(path, func(tree *boltfile.File) error {
		step := progress.Begin(cfg.Logger, checkingPages, int64(len(tree.Bytes())), progress.Bytes)
		defer step.End()
		return verifyPages(tree, step)
	})
}

func indexOf(path string, check func(*boltfile.File) error) (uint64, error) {
	var meta metadata
	h, err := os.Open(path)
	if err == nil {
		err = inspect(h, func(tree *boltfile.File) (err error) {
			if err = check(tree); err == nil {
				meta, err = readMeta(tree)
			}
			return err
		})
		err = errors.Join(err, meta.unsupported, h.Close())
	}
	if err != nil {
		return 0, fmt.Errorf("inspect database %s: %w", path, err)
	}
	return meta.index, nil
}
