package store

import (
	"errors"
	"fmt"
	"io"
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

// Create makes the directory that l names, but not its parents. It refuses if the parent is empty, as a mount point is
// while its share is not mounted. It does nothing for a bucket or an existing directory.
func Create(l Location) error {
	missing, err := mayCreate(l)
	if missing {
		_, err = durable.MakeDir(filepath.Clean(l.URL), 0o700)
	}
	return err
}

// mayCreate reports whether Create has a directory to make, or returns why it must not.
func mayCreate(l Location) (bool, error) {
	if l.IsS3() {
		return false, nil
	}
	root := filepath.Clean(l.URL)
	if _, err := os.Stat(root); !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	parent, state := filepath.Dir(root), "is empty"
	empty, err := isEmpty(parent)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		state = "does not exist"
	case err != nil:
		return false, fmt.Errorf("create the archive directory %s: %w", root, err)
	case !empty:
		return true, nil
	}
	return false, setupError{fmt.Errorf("the archive directory %s does not exist, and %s %s: is the share mounted? "+
		"If so, create the directory", root, parent, state)}
}

func isEmpty(dir string) (bool, error) {
	f, err := os.Open(dir)
	if err != nil {
		return false, err
	}
	defer func() { _ = f.Close() }() // it was only read
	if _, err = f.Readdirnames(1); errors.Is(err, io.EOF) {
		return true, nil
	}
	return false, err
}

// SameFileSystem reports whether both paths exist and are on one file system.
func SameFileSystem(a, b string) bool {
	var first, second syscall.Stat_t
	return syscall.Stat(a, &first) == nil && syscall.Stat(b, &second) == nil && first.Dev == second.Dev
}
