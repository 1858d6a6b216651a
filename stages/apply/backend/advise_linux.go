package backend

import (
	"os"

	"golang.org/x/sys/unix"
)

// willNeed asks the kernel to read size bytes of h from offset. It may decline.
func willNeed(h *os.File, offset, size int64) {
	_ = unix.Fadvise(int(h.Fd()), offset, size, unix.FADV_WILLNEED)
}

// leaveOut takes size bytes of a mapping at data out of resident memory. The kernel may decline.
func leaveOut(data, size uintptr) {
	_, _, _ = unix.Syscall(unix.SYS_MADVISE, data, size, unix.MADV_DONTNEED)
}
