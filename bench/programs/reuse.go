package programs

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// daemonFlags leave out the debugger's information, which profiles and stack traces do not need.
const daemonFlags = "-ldflags=-w"

// daemonTags are the release's build tags, which affect the daemon's resident memory.
const daemonTags = "-tags=grpcnotrace"

// buildDaemon builds this tree's daemon at path. Linking takes seconds and the go command does not cache its result,
// so the last daemon is kept in the user's cache directory, where go build replaces it only if the source has changed.
func buildDaemon(path string) error {
	cache, err := os.UserCacheDir()
	dir := filepath.Join(cache, "sluice-build")
	var lock *os.File
	if err == nil {
		lock, err = lockDir(dir)
	}
	if err != nil { // no usable cache directory
		return Build(Root(), path, "./server", daemonFlags, daemonTags)
	}
	defer func() { _ = lock.Close() }() // nothing was written to it
	cached := filepath.Join(dir, "sluice")
	if err := Build(Root(), cached, "./server", daemonFlags, daemonTags); err != nil {
		return err
	}
	// Another process copies it: a child forked while this one had the file open would make it busy.
	if text, err := exec.Command("cp", cached, path).CombinedOutput(); err != nil {
		return fmt.Errorf("copy the daemon: %w: %s", err, text)
	}
	return nil
}

// lockDir creates a directory for programs and waits for its lock. Closing the file releases the lock.
func lockDir(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("make a folder for programs: %w", err)
	}
	lock, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open the lock of the folder that lacks programs: %w", err)
	}
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", dir, err), lock.Close())
	}
	return lock, nil
}
