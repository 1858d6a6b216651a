//go:build !linux

package archive

// directoryID returns the inode number of a directory.
func directoryID(path string) string { return inodeOf(path) }
