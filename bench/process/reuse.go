package process

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// daemonFlags leave out the debugger's information, which profiles and stack traces do not need.
const daemonFlags = "-ldflags=-w"

// buildDaemon builds this tree's daemon at path. Linking takes seconds and the go command does not cache its result,
// so the last daemon is kept in the user's cache directory, where go build replaces it only if the source has changed.
func buildDaemon(path string) error {
	dir, lock, err := lockDaemonCache()
	if err != nil { // no usable cache directory
		return build(Root(), path, "./server", daemonFlags)
	}
	defer func() { _ = lock.Close() }() // nothing was written to it
	cached := filepath.Join(dir, "sluice")
	if err := build(Root(), cached, "./server", daemonFlags); err != nil {
		return err
	}
	// Another process copies it: a child forked while this one had the file open would make it busy.
	if text, err := exec.Command("cp", cached, path).CombinedOutput(); err != nil {
		return fmt.Errorf("copy the daemon: %w: %s", err, text)
	}
	return nil
}

func lockDaemonCache() (dir string, lock *os.File, err error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", nil, err
	}
	dir = filepath.Join(cache, "sluice-build")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", nil, err
	}
	if lock, err = os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600); err != nil {
		return "", nil, err
	}
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		_ = lock.Close() // the caller builds without the cache
		return "", nil, err
	}
	return dir, lock, nil
}
