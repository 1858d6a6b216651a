package backend

import (
	"os"
	"unsafe"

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

// inPageCache reports whether the first pages of a part of a mapping are cached. It is true if that is unknown.
func inPageCache(data []byte) bool {
	var state [64]byte
	pageBytes := os.Getpagesize()
	size := min(len(data), len(state)*pageBytes)
	_, _, errno := unix.RawSyscall(unix.SYS_MINCORE, address(data), uintptr(size), uintptr(unsafe.Pointer(&state)))
	for i := 0; errno == 0 && i*pageBytes < size; i++ {
		if state[i]&1 == 0 {
			return false
		}
	}
	return true
}

// mapPages maps a part of a file's mapping without changing its read-ahead. The kernel may decline.
func mapPages(data []byte) { _ = unix.Madvise(data, unix.MADV_POPULATE_READ) }

// populate reads and maps all pages of a file's mapping, and reports whether it has. It needs Linux 5.14.
func populate(data []byte) bool {
	return unix.Madvise(data, unix.MADV_SEQUENTIAL) == nil && unix.Madvise(data, unix.MADV_POPULATE_READ) == nil &&
		unix.Madvise(data, unix.MADV_NORMAL) == nil
}

// adviseRandom makes a fault in a file's mapping read only its own page. The kernel may decline.
func adviseRandom(data []byte) { _ = unix.Madvise(data, unix.MADV_RANDOM) }
