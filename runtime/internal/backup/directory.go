package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"sluice/stages/persist/wal"
)

const tempSuffix = ".tmp"

// directory is one member's part of a backup directory.
type directory struct {
	path   string
	member uint64
}

func (d directory) join(name string) string { return filepath.Join(d.path, name) }
func (d directory) tempPrefix() string      { return fmt.Sprintf(".sluice-%x-", d.member) }
func (d directory) markerName() string      { return fmt.Sprintf(".sluice-%x.scrubbed", d.member) }
func (d directory) mismatchName() string    { return fmt.Sprintf(".sluice-%x.mismatch", d.member) }

// create durably creates the directory if it is missing.
func (d directory) create() error {
	if _, err := os.Stat(d.path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := (directory{path: filepath.Dir(d.path)}).create(); err != nil {
		return err
	}
	if err := os.MkdirAll(d.path, 0o700); err != nil {
		return err
	}
	return wal.SyncParent(wal.Disk{}, d.path)
}

// list returns the member's backups, oldest first.
func (d directory) list() ([]file, error) {
	entries, err := os.ReadDir(d.path)
	var files []file
	for _, e := range entries {
		if f, ok := parseName(e.Name()); ok && f.member == d.member && e.Type().IsRegular() {
			files = append(files, f)
		}
	}
	return files, err
}

// removeTemporary deletes the member's unfinished files, which a crash leaves behind.
func (d directory) removeTemporary() error {
	entries, err := os.ReadDir(d.path)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), d.tempPrefix()) && strings.HasSuffix(e.Name(), tempSuffix) {
			err = errors.Join(err, os.Remove(d.join(e.Name())))
		}
	}
	return err
}

// publish durably adds a file with mode 0600, or leaves nothing. fill writes and syncs it, and returns its name.
func (d directory) publish(fill func(*os.File) (name string, err error)) error {
	temp, err := os.CreateTemp(d.path, d.tempPrefix()+"*"+tempSuffix)
	if err != nil {
		return err
	}
	name, err := fill(temp)
	if err = errors.Join(err, temp.Close()); err == nil {
		err = os.Rename(temp.Name(), d.join(name))
	}
	if err != nil {
		return errors.Join(err, os.Remove(temp.Name()))
	}
	return wal.Disk{}.SyncDir(d.path)
}

// readVouched returns the name that writeVouched stored, or "".
func (d directory) readVouched() (string, error) {
	text, err := os.ReadFile(d.join(d.markerName()))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return strings.TrimSpace(string(text)), err
}

func (d directory) writeVouched(name string) error {
	return d.publish(func(f *os.File) (string, error) {
		if _, err := f.WriteString(name + "\n"); err != nil {
			return "", err
		}
		return d.markerName(), f.Sync()
	})
}

// readMismatch returns what writeMismatch stored last, or false.
func (d directory) readMismatch() (bool, error) {
	_, err := os.Stat(d.join(d.mismatchName()))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

func (d directory) writeMismatch(unresolved bool) error {
	if unresolved {
		return d.publish(func(f *os.File) (string, error) { return d.mismatchName(), f.Sync() })
	}
	if err := os.Remove(d.join(d.mismatchName())); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
