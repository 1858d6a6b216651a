// Package durable writes small files and creates directories so that they survive a crash.
package durable

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// fsync makes an open file or directory durable. Tests replace it to see what is synced, and when.
var fsync = (*os.File).Sync

// WriteFile replaces path atomically and durably. It first writes to temporary, which must be in the same directory.
// A crash can leave that file behind, and the next call overwrites it.
func WriteFile(path, temporary string, data []byte, mode fs.FileMode) error {
	f, err := os.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, mode)
	if err != nil {
		return err
	}
	return Replace(path, f, data)
}

// Replace is like WriteFile, but takes an empty temporary file that is already open. It closes that file, and removes
// it if it cannot take the place of path.
func Replace(path string, temporary *os.File, data []byte) error {
	_, err := temporary.Write(data)
	if err = errors.Join(err, fsync(temporary), temporary.Close()); err == nil {
		err = os.Rename(temporary.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(temporary.Name()))
	}
	return SyncDir(filepath.Dir(path))
}

// SyncDir makes the names in dir durable. It succeeds on a file system that cannot sync directories, such as some SMB
// shares, because nothing more can be done there.
func SyncDir(dir string) error {
	f, err := os.OpenFile(dir, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // nothing was written through it
	if err := fsync(f); !errors.Is(err, syscall.EINVAL) && !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	return nil
}
