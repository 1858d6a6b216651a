package logwriter

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"
)

// ReopenPause lets logrotate create the new file and set its owner. It fails if the file already exists.
const ReopenPause = 100 * time.Millisecond

// Moved reports whether path no longer names the file that was opened.
func Moved(path string, opened os.FileInfo) bool {
	info, err := os.Stat(path)
	return err != nil || !os.SameFile(info, opened)
}

// Following returns an output that appends to a file, and reopens the path after the file is renamed or deleted.
func Following(path string) (io.WriteCloser, error) {
	out, err := openForAppend(path)
	if err != nil {
		return nil, err
	}
	absolute, err := filepath.Abs(path)
	if err != nil {
		return nil, errors.Join(err, out.Close())
	}
	return &following{path: absolute, out: out}, nil
}

func openForAppend(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o666) // less the umask, as in etcd
}

type following struct {
	path string
	out  *os.File
}

// Write keeps appending to the old file while the new one cannot be opened.
func (f *following) Write(lines []byte) (int, error) {
	if info, err := f.out.Stat(); err == nil && info.Mode().IsRegular() && Moved(f.path, info) {
		time.Sleep(ReopenPause)
		if next, err := openForAppend(f.path); err == nil {
			_ = f.out.Close() // its writes have reported their errors
			f.out = next
		}
	}
	return f.out.Write(lines)
}

func (f *following) Close() error { return f.out.Close() }
