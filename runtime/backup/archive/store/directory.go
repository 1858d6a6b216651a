package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"sluice/internal/durable"
)

// directory is a Store of files. A call blocks for as long as the file system does, whatever its context.
type directory string

func (d directory) path(name string) string {
	return filepath.Join(string(d), filepath.FromSlash(name))
}

// Put writes a temporary file that sorts next to the object, so pruning also removes what a crash leaves.
func (d directory) Put(ctx context.Context, name string, data []byte) error {
	path := d.path(name)
	dir := filepath.Dir(path)
	err := durable.MakeDirBelow(string(d), dir, 0o700)
	if err := errors.Join(ctx.Err(), err); err != nil {
		return cmp.Or(d.checkRoot(), err)
	}
	f, err := os.CreateTemp(dir, filepath.Base(path)+".*.tmp")
	if err != nil {
		return err
	}
	if err = durable.Replace(path, f, data); errors.Is(err, syscall.EFBIG) {
		return fmt.Errorf("%w: %w", ErrTooLarge, err)
	}
	return err
}

func (d directory) Get(ctx context.Context, name string) ([]byte, error) {
	f, err := os.Open(d.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, cmp.Or(d.checkRoot(), ErrNotFound)
	} else if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // it was only read
	info, err := f.Stat()
	if err = errors.Join(err, ctx.Err()); err != nil {
		return nil, err
	}
	return readObject(f, info.Size())
}

func (d directory) List(ctx context.Context, dir string, within Span) (names []string, err error) {
	f, err := os.Open(d.path(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, d.checkRoot()
	} else if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // it was only read
	for ctx.Err() == nil {
		page, err := f.Readdirnames(1000)
		if errors.Is(err, io.EOF) {
			slices.Sort(names)
			return names, nil
		} else if err != nil {
			return nil, err
		}
		names = append(names, slices.DeleteFunc(page, func(name string) bool { return !within.contains(name) })...)
	}
	return nil, ctx.Err()
}

func (d directory) Delete(ctx context.Context, name string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := os.Remove(d.path(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return d.checkRoot()
}
