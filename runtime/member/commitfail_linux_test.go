package member

import (
	"errors"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// swapDescriptor puts one that cannot write in the place of every descriptor that this process has of path:
// the kernel itself then fails what is done with them.
func swapDescriptor(t *testing.T, path string) {
	t.Helper()
	readOnly, err := os.Open(path)
	if err != nil {
		t.Error(err)
		return
	}
	defer readOnly.Close()
	fds, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Error(err)
		return
	}
	swapped := 0
	for _, fd := range fds {
		n, _ := strconv.Atoi(fd.Name())
		target, err := os.Readlink("/proc/self/fd/" + fd.Name())
		if err != nil || target != path || n == int(readOnly.Fd()) {
			continue
		}
		if err := unix.Dup3(int(readOnly.Fd()), n, unix.O_CLOEXEC); err != nil {
			t.Error(err)
		}
		swapped++
	}
	if swapped == 0 {
		t.Errorf("no descriptor of %s", path)
	}
}

// A commit of the database that fails ends the member as a failed log does: what is acknowledged lies in the
// log. The writer's stage is named, whoever learns of the failure first.
func TestCommitFails(t *testing.T) {
	everySize(t, func(t *testing.T, cfg Config, disk *faultyDisk) {
		failure := failing(t, cfg, disk, func(*Member) { swapDescriptor(t, cfg.dbPath()) })
		if failure.Stage != "backend" || !errors.Is(failure, syscall.EBADF) {
			t.Errorf("stage %q failed: %v", failure.Stage, failure)
		}
		if text := failure.Error(); !strings.Contains(text, cfg.dbPath()) || strings.Contains(text, "\n") {
			t.Errorf("failure %q", text)
		}
	})
}
