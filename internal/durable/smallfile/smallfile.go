// Package smallfile reads whole files up to a size limit, so that a wrong path, such as that of a database or a device,
// gives an error and does not exhaust the memory.
package smallfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
)

// Limit is the largest size of a file, in MiB. docs/capacity.md states the values.
type Limit int64

const (
	// Settings is the limit for a configuration file or a password. Parsing YAML takes many times the file's size.
	Settings Limit = 1
	// Data is the limit for all other files. The largest of them are certificate revocation lists.
	Data Limit = 64
)

// Bytes returns the limit in bytes.
func (l Limit) Bytes() int64 { return int64(l) << 20 }

// ErrTooLarge matches the error for a file that exceeds its limit.
var ErrTooLarge = errors.New("file is larger than the limit")

// Read is os.ReadFile for a file, pipe or device that must end within the limit.
func (l Limit) Read(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // it was only read
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() <= l.Bytes() {
		content, err := io.ReadAll(io.LimitReader(f, l.Bytes()+1))
		if int64(len(content)) <= l.Bytes() {
			return content, err
		}
	}
	return nil, &fs.PathError{Op: "read", Path: path, Err: fmt.Errorf("%w of %d MiB", ErrTooLarge, l)}
}

// Check returns an error if a file that a library is about to read exceeds the limit. It leaves other errors to the
// library, and skips a pipe, which can be read only once.
func (l Limit) Check(path string) error {
	info, err := os.Stat(path)
	if err != nil || info.Mode()&fs.ModeNamedPipe != 0 {
		return nil
	}
	_, err = l.Read(path)
	if errors.Is(err, ErrTooLarge) {
		return err
	}
	return nil
}
