package cli

import (
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// breakOnSignal injects a disk fault at SIGUSR1. "file=device" replaces every descriptor of the file with the device,
// so that I/O on it fails. A regular file given as the device is opened read-only.
const breakOnSignal = "SLUICE_TEST_BREAK"

// awaitBreak waits for the signal. It runs in the daemon.
func awaitBreak(rule string) {
	pattern, device, _ := strings.Cut(rule, "=")
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGUSR1)
	<-signals
	mode := os.O_RDONLY
	if strings.HasPrefix(device, "/dev/") {
		mode = os.O_RDWR
	}
	with, err := os.OpenFile(device, mode, 0)
	if err != nil {
		panic(err)
	}
	fds, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		panic(err)
	}
	for _, fd := range fds {
		target, err := os.Readlink("/proc/self/fd/" + fd.Name())
		if err != nil {
			continue
		}
		if ok, _ := filepath.Match(pattern, filepath.Base(target)); !ok {
			continue
		}
		if n, _ := strconv.Atoi(fd.Name()); n != int(with.Fd()) {
			if err := replaceDescriptor(int(with.Fd()), n); err != nil {
				panic(err)
			}
		}
	}
}
