package cli

import (
	"fmt"
	"os"
	"syscall"
)

// restart replaces the process with a new run of the same program, and returns only if that fails. The process ID
// stays the same, so a supervisor notices nothing. Unlike a second start within the process, this also releases the
// locks and mappings that a failed database has left behind.
func restart(in Invocation) error {
	const running = "/proc/self/exe"
	path, err := os.Executable()
	if self, selfErr := os.Stat(running); selfErr == nil {
		// The path is preferred because it names the process, but a repair must not turn into an upgrade.
		if named, namedErr := os.Stat(path); namedErr != nil || !os.SameFile(self, named) {
			path, err = running, nil
		}
	}
	if err == nil {
		err = syscall.Exec(path, in.Args, os.Environ())
	}
	return fmt.Errorf("restart for a repair: %w; start the member again", err)
}
