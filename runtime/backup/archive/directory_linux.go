package archive

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// directoryID returns the inode number and the creation time of a directory, as far as they are known.
func directoryID(path string) string {
	var st unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_INO|unix.STATX_BTIME, &st) != nil {
		return inodeOf(path)
	}
	if st.Mask&unix.STATX_BTIME == 0 {
		return fmt.Sprintf("%d/", st.Ino)
	}
	return fmt.Sprintf("%d/%d.%09d", st.Ino, st.Btime.Sec, st.Btime.Nsec)
}
