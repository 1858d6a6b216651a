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

// populate reads and maps all pages of a file's mapping, and reports whether it has. It needs Linux 5.14.
func populate(data []byte) bool {
	return unix.Madvise(data, unix.MADV_SEQUENTIAL) == nil && unix.Madvise(data, unix.MADV_POPULATE_READ) == nil &&
		unix.Madvise(data, unix.MADV_NORMAL) == nil
}
