// Package scratch provides a temporary file for a decrypted database. The file has no name, so the kernel frees it
// however the process ends.
package scratch

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

const prefix = "sluice-scratch-"

// With calls use with the path of an empty file in $TMPDIR, which only this process can use. use may open and truncate
// the file, but not rename or remove it.
//
// The path is that of a descriptor in /proc. Where an unlinked file cannot be opened that way, as on macOS, the file
// has a name, and the next call removes it if the process was killed.
func With(use func(path string) error) error { return with("/proc/self/fd", use) }

func with(descriptors string, use func(path string) error) error {
	f, err := os.CreateTemp("", prefix)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // the content is discarded
	err = os.Remove(f.Name())
	if err != nil {
		return err
	}
	path := fmt.Sprintf("%s/%d", descriptors, f.Fd())
	reopened, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return withNamed(use)
	}
	_ = reopened.Close() // nothing was written
	err = use(path)
	if err != nil && strings.Contains(err.Error(), path) {
		return &renamedError{err, path, "the temporary database in " + os.TempDir()}
	}
	return err
}

// renamedError names the directory in place of the descriptor, so that the user knows which volume is full.
type renamedError struct {
	err        error
	path, name string
}

func (e *renamedError) Error() string { return strings.ReplaceAll(e.err.Error(), e.path, e.name) }
func (e *renamedError) Unwrap() error { return e.err }

// withNamed puts the file in a private directory, which is locked while it is in use.
func withNamed(use func(path string) error) (err error) {
	removeAbandoned()
	dir, err := os.MkdirTemp("", prefix)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	lock, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()
	_ = syscall.Flock(int(lock.Fd()), syscall.LOCK_EX) // on a file system without locks, nothing counts as abandoned
	path := filepath.Join(dir, "db")
	err = os.WriteFile(path, nil, 0o600)
	if err != nil {
		return err
	}
	return use(path)
}

// removeAbandoned removes the directories of killed processes, as far as this user may. It skips an empty directory,
// which its owner may be about to lock.
func removeAbandoned() {
	entries, _ := os.ReadDir(os.TempDir())
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), prefix) {
			continue
		}
		path := filepath.Join(os.TempDir(), entry.Name())
		dir, err := os.OpenFile(path, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW, 0)
		if err != nil {
			continue
		}
		names, _ := dir.Readdirnames(1)
		if len(names) > 0 && syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil {
			_ = os.RemoveAll(path)
		}
		_ = dir.Close()
	}
}
