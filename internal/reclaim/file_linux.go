package reclaim

import (
	"os"

	"golang.org/x/sys/unix"
)

// roomBytesMin is the free space, beyond the file's own size, below which a volume gets its space back at once.
const roomBytesMin = 2 << 30

// Statfs describes a volume. Tests replace it, so that their results do not depend on the machine.
var Statfs = unix.Statfs

// suitable reports whether the volume of dir can wait for size bytes, and is local: a lease does not show the readers on
// other machines.
func suitable(dir string, size int64) bool {
	var fs unix.Statfs_t
	if Statfs(dir, &fs) != nil {
		return false
	}
	kind := uint32(fs.Type)
	return (kind == unix.EXT4_SUPER_MAGIC || kind == unix.XFS_SUPER_MAGIC || kind == unix.BTRFS_SUPER_MAGIC) &&
		fs.Bavail*uint64(fs.Bsize) >= uint64(size+roomBytesMin)
}

// lastReference reports whether f has no name and is open nowhere else. The kernel grants a write lease only on a file
// that is open once.
func lastReference(f *os.File) bool {
	var st unix.Stat_t
	if unix.Fstat(int(f.Fd()), &st) != nil || st.Nlink > 0 {
		return false
	}
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		return false
	}
	_, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_UNLCK)
	return err == nil
}
