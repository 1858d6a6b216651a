package backend

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
)

// CheckFile returns an error if the database's path no longer leads to the open file. Commits to such a file succeed,
// but the next start does not find them. Any goroutine may call it while Run is running.
func (b *Backend) CheckFile(ctx context.Context) error {
	f := b.publishedFile()
	if f == nil {
		return nil
	}
	problem := f.checkPath(b.cfg.Path)
	if problem == nil {
		return nil
	}
	// A defragmentation or an install renames its file before publishing it. The writer does both in one step, so
	// after a barrier the new file is published. If the writer has ended, it reports its own error.
	done := make(chan error, 1)
	if b.ask(ctx, barrier{done}, done) != nil || b.publishedFile() != f {
		return nil
	}
	return problem
}

// publishedFile returns the file that new snapshots read. It is nil during a remap and after Close.
func (b *Backend) publishedFile() *file {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.base == nil {
		return nil
	}
	if t := b.base.txn.Load(); t != nil {
		return t.file
	}
	return nil
}

func (f *file) checkPath(path string) error {
	named, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return fmt.Errorf("database %s was removed while in use", path)
	}
	if open, openErr := f.handle.Stat(); err == nil && openErr == nil && !os.SameFile(open, named) {
		return fmt.Errorf("database %s was replaced while in use", path)
	}
	return nil
}
