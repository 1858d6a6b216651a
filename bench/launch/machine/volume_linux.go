package machine

import (
	"errors"
	"fmt"
	"syscall"
)

const volumeBytes = 512 << 20

// mount puts a memory file system on dir.
func mount(dir string) error {
	return syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprint("size=", volumeBytes))
}

func unmount(dir string) error { return syscall.Unmount(dir, syscall.MNT_DETACH) }

func resize(dir string, bytes int64) error {
	return syscall.Mount("tmpfs", dir, "tmpfs", syscall.MS_REMOUNT, fmt.Sprint("size=", bytes))
}

// Fill leaves freeBytes on the volume. It shrinks the volume, because a file that took the space would cost memory.
func Fill(dir string, freeBytes int64) error {
	for attempt := 0; ; attempt++ {
		var s syscall.Statfs_t
		if err := syscall.Statfs(dir, &s); err != nil {
			return err
		}
		// EINVAL means that the member has written more in the meantime.
		err := resize(dir, int64(s.Blocks-s.Bfree)*int64(s.Bsize)+freeBytes)
		if !errors.Is(err, syscall.EINVAL) || attempt == 100 {
			return err
		}
	}
}

// Unfill undoes Fill.
func Unfill(dir string) error { return resize(dir, volumeBytes) }
