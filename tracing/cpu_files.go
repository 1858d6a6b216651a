package tracing

import (
	"io/fs"
	"slices"
	"syscall"
)

// kernelFiles is the root file system, with a cheaper ReadFile for the small files in /proc and /sys. os.ReadFile makes
// more than twice as many system calls, because it offers each file to the network poller.
type kernelFiles struct{ fs.FS }

// ReadFile implements fs.ReadFileFS.
func (kernelFiles) ReadFile(name string) ([]byte, error) {
	const readBytesMin = 64
	fd, err := syscall.Open("/"+name, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	defer func() { _ = syscall.Close(fd) }() // nothing was written
	var data []byte
	for {
		data = slices.Grow(data, readBytesMin)
		n, err := syscall.Read(fd, data[len(data):cap(data)])
		if err != nil {
			return nil, &fs.PathError{Op: "read", Path: name, Err: err}
		}
		if n == 0 {
			return data, nil
		}
		data = data[:len(data)+n]
	}
}
