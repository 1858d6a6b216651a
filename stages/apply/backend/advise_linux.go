package backend

import (
	"os"
	"slices"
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

// populate reads and maps all pages of a file's mapping, and reports whether it has. It needs Linux 5.14. read receives
// the size of each portion.
func populate(data []byte, read func(bytes int64)) bool {
	const portionBytes = 64 << 20
	if unix.Madvise(data, unix.MADV_SEQUENTIAL) != nil {
		return false
	}
	for portion := range slices.Chunk(data, portionBytes) {
		if unix.Madvise(portion, unix.MADV_POPULATE_READ) != nil {
			return false
		}
		read(int64(len(portion)))
	}
	return unix.Madvise(data, unix.MADV_NORMAL) == nil
}

// adviseRandom makes a fault in a file's mapping read only its own page. The kernel may decline.
func adviseRandom(data []byte) { _ = unix.Madvise(data, unix.MADV_RANDOM) }
