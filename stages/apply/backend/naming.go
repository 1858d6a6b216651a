package backend

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"syscall"
)

// tempName matches the names that os.CreateTemp makes of tempPattern.
var tempName = regexp.MustCompile(`^db\.tmp\.[0-9]+$`)

// nameIfAbsent gives the file temp the name path, or returns fs.ErrExist. On a file system without hard links it
// renames the file. A rename would replace a database that another start has just created, so it holds the directory's
// lock.
func nameIfAbsent(temp, path string, link func(from, to string) error) error {
	err := link(temp, path)
	if err == nil || errors.Is(err, fs.ErrExist) || errors.Is(err, fs.ErrNotExist) {
		return err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }() // releases the lock
	// Other errors mean that the file system cannot lock directories, which leaves only the check below.
	for syscall.Flock(int(dir.Fd()), syscall.LOCK_EX) == syscall.EINTR {
		continue
	}
	if _, err := os.Lstat(path); err == nil {
		return fs.ErrExist
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.Rename(temp, path)
}
