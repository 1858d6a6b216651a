package daemon

import (
	"slices"

	"golang.org/x/sys/unix"
)

// holdsNoFiles reports whether dir is on one of the kernel's own file systems. access(2) lets root write there.
func holdsNoFiles(dir string) bool {
	var fs unix.Statfs_t
	return unix.Statfs(dir, &fs) == nil && slices.Contains([]uint32{
		unix.PROC_SUPER_MAGIC, unix.SYSFS_MAGIC, unix.DEVPTS_SUPER_MAGIC, unix.CGROUP_SUPER_MAGIC, unix.CGROUP2_SUPER_MAGIC,
	}, uint32(fs.Type))
}
