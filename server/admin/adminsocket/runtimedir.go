package adminsocket

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"sluice/internal/datadir"
)

const (
	// runtimePrefix starts the name of every private runtime directory.
	runtimePrefix = "sluice-admin-"
	// createAttemptsMax bounds the retries when another starting member sweeps a directory before it is locked.
	createAttemptsMax = 8
)

// RuntimeParents lists the places for a private runtime directory, best first. /dev/shm precedes the temporary
// directory because a service's /tmp is often invisible to other processes (systemd's PrivateTmp).
func RuntimeParents() []string {
	service, _, _ := strings.Cut(os.Getenv("RUNTIME_DIRECTORY"), ":")
	parents := []string{service, os.Getenv("XDG_RUNTIME_DIR"), "/run", "/dev/shm", os.TempDir(), "/tmp"}
	return slices.DeleteFunc(parents, func(dir string) bool { return !filepath.IsAbs(dir) })
}

// runtimeDir is a directory of mode 0700 for one socket. Its process holds a lock on it, so an unlocked directory is
// left over from a crash. Its name is random, so a stale link never leads to another member.
type runtimeDir struct{ lock *os.File }

// createRuntimeDir creates a directory in parent and removes those left over there.
func createRuntimeDir(parent string) (dir *runtimeDir, err error) {
	sweep(parent)
	for range createAttemptsMax {
		var path string
		if path, err = os.MkdirTemp(parent, runtimePrefix); err != nil {
			return nil, err
		}
		if dir, err = lockRuntimeDir(path); err == nil {
			return dir, nil
		}
		_ = os.Remove(path) // usually swept already
	}
	return nil, err
}

// lockRuntimeDir locks a directory of this user without waiting.
func lockRuntimeDir(path string) (*runtimeDir, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err == nil && owner(info) != os.Geteuid() {
		err = fs.ErrPermission
	}
	if err == nil {
		err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	}
	if err == nil {
		_, err = os.Lstat(path) // the previous holder of the lock may have removed it
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", path, err), f.Close())
	}
	return &runtimeDir{lock: f}, nil
}

// sweep removes the runtime directories of this user's dead members. It is best effort.
func sweep(parent string) {
	entries, _ := os.ReadDir(parent)
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), runtimePrefix) {
			continue
		}
		if dir, err := lockRuntimeDir(filepath.Join(parent, e.Name())); err == nil {
			_ = dir.remove()
		}
	}
}

func (d *runtimeDir) socket() string { return filepath.Join(d.lock.Name(), datadir.AdminLink) }

// remove deletes the socket and the directory, but no other file, and releases the lock.
func (d *runtimeDir) remove() error {
	return errors.Join(removeIfType(d.socket(), fs.ModeSocket), os.Remove(d.lock.Name()), d.lock.Close())
}

func owner(info fs.FileInfo) int { return int(info.Sys().(*syscall.Stat_t).Uid) }
