package space

import "golang.org/x/sys/unix"

// stat returns the device of dir and the bytes that an unprivileged process can still write to it.
func stat(dir string) (device uint64, free int64, err error) {
	var file unix.Stat_t
	var volume unix.Statfs_t
	if err := unix.Stat(dir, &file); err != nil {
		return 0, 0, err
	}
	if err := unix.Statfs(dir, &volume); err != nil {
		return 0, 0, err
	}
	free = unlimited
	if blockBytes := uint64(volume.Frsize); volume.Blocks > 0 && blockBytes > 0 { // else it does not report its size
		free = int64(min(volume.Bavail, unlimited/blockBytes) * blockBytes)
	}
	return uint64(file.Dev), free, nil
}

// inodes returns the total and free inodes of the volume of dir, or zeros if they are unknown.
func inodes(dir string) (total, free uint64) {
	var volume unix.Statfs_t
	if unix.Statfs(dir, &volume) != nil {
		return 0, 0
	}
	return volume.Files, volume.Ffree
}
