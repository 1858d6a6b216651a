package durable

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// MakeDir durably creates dir and its missing parents. It returns the directories that it created, outermost first,
// even after an error. It refuses a dangling link, whose target may be on a volume that is not mounted yet.
func MakeDir(dir string, mode fs.FileMode) (created []string, err error) {
	return makeDir("", filepath.Clean(dir), mode, true)
}

// MakeDirUnsynced is like MakeDir, but syncs nothing.
func MakeDirUnsynced(dir string, mode fs.FileMode) (created []string, err error) {
	return makeDir("", filepath.Clean(dir), mode, false)
}

// MakeDirBelow is like MakeDir, but fails rather than create root, which is dir or one of its parents.
func MakeDirBelow(root, dir string, mode fs.FileMode) error {
	_, err := makeDir(filepath.Clean(root), filepath.Clean(dir), mode, true)
	return err
}

func makeDir(root, dir string, mode fs.FileMode, sync bool) (created []string, err error) {
	parent := filepath.Dir(dir)
	info, err := os.Stat(dir)
	switch {
	case err == nil && !info.IsDir():
		return nil, fmt.Errorf("%s: %w", dir, syscall.ENOTDIR)
	case !errors.Is(err, fs.ErrNotExist) || dir == parent || dir == root:
		return nil, err
	}
	if target, err := os.Readlink(dir); err == nil {
		return nil, fmt.Errorf("%s is a link to %s, which does not exist", dir, target)
	}
	if created, err = makeDir(root, parent, mode, sync); err != nil {
		return created, err
	}
	if err := os.Mkdir(dir, mode); err == nil {
		created = append(created, dir)
	} else if !errors.Is(err, fs.ErrExist) { // another process may share the parent
		return created, err
	}
	if !sync {
		return created, nil
	}
	return created, syncParent(parent)
}

// syncParent tolerates a directory that cannot be synced: it belongs to the user, and need not be readable.
func syncParent(parent string) error {
	err := SyncDir(parent)
	if err == nil || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS) {
		return nil
	}
	return fmt.Errorf("sync directory %s: %w", parent, err)
}
