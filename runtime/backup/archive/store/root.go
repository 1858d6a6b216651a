package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"sluice/internal/durable"
)

// checkRoot fails if the store's directory is missing. To create it would put the archive on the local disk whenever a
// share is not mounted.
func (d directory) checkRoot() error {
	_, err := os.Stat(string(d))
	if errors.Is(err, fs.ErrNotExist) {
		return setupError{fmt.Errorf("the archive directory %s does not exist: is the share mounted?", d)}
	}
	return err
}

// Create makes the directory that l names, with its parents. It does nothing for a bucket.
func Create(l Location) error {
	if l.IsS3() {
		return nil
	}
	if _, err := durable.MakeDir(l.URL, 0o700); err != nil {
		return fmt.Errorf("create the archive directory: %w", err)
	}
	return nil
}

// SameFileSystem reports whether the directory a is on the file system of b, or would be created there.
func SameFileSystem(a, b string) bool {
	var first, second syscall.Stat_t
	err := syscall.Stat(a, &first)
	if parent := filepath.Dir(a); errors.Is(err, fs.ErrNotExist) && parent != a {
		return SameFileSystem(parent, b)
	}
	return err == nil && syscall.Stat(b, &second) == nil && first.Dev == second.Dev
}
