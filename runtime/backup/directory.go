package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"sluice/internal/durable"
	"sluice/internal/durable/smallfile"
)

const tempSuffix = ".tmp"

// errUnsynced is the only error of publish that leaves the file in place.
var errUnsynced = errors.New("sync the directory")

// directory is one member's part of a backup directory.
type directory struct {
	path   string
	member uint64
	own    *ledger // may be nil

	syncDir func(dir string) error // nil for durable.SyncDir
}

func (d directory) join(name string) string { return filepath.Join(d.path, name) }
func (d directory) tempPrefix() string      { return fmt.Sprintf(".sluice-%x-", d.member) }
func (d directory) markerName() string      { return fmt.Sprintf(".sluice-%x.scrubbed", d.member) }
func (d directory) mismatchName() string    { return fmt.Sprintf(".sluice-%x.mismatch", d.member) }

// create durably creates the directory if it is missing.
func (d directory) create() error {
	_, err := durable.MakeDir(d.path, 0o700)
	return err
}

// list returns the member's backups, oldest first.
func (d directory) list() ([]file, error) {
	files, err := listAll(d.path)
	return slices.DeleteFunc(files, func(f file) bool { return f.member != d.member || !d.own.owns(f) }), err
}

// Each visits the backups of all members in dir, oldest first. It skips one that is dated after now if the same member
// has a higher revision, because that member's clock was ahead. The date alone proves nothing, since the caller's clock
// may be behind.
func Each(dir string, now time.Time, visit func(name string, taken time.Time, revision int64)) error {
	files, err := listAll(dir)
	highest := map[uint64]int64{}
	for _, f := range files {
		highest[f.member] = max(highest[f.member], f.revision)
	}
	for _, f := range files {
		if !f.taken.After(now) || f.revision == highest[f.member] {
			visit(f.name(), f.taken, f.revision)
		}
	}
	return err
}

func listAll(dir string) (files []file, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if f, ok := parseName(e.Name()); ok && e.Type().IsRegular() {
			files = append(files, f)
		}
	}
	return files, err
}

// claim adds a backup that is about to be published to the ledger, and drops those that no longer exist.
func (d directory) claim(f file) error {
	return d.own.update(func() {
		d.own.Backups = append(slices.DeleteFunc(d.own.Backups, func(name string) bool {
			_, err := os.Lstat(d.join(name))
			return errors.Is(err, fs.ErrNotExist)
		}), f.name())
	})
}

// inUse reports whether publish is writing the file, for a member of another cluster that has the same ID.
func inUse(path string) bool {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }() // nothing was written
	return errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}

// removeTemporary deletes the member's unfinished files, which a crash leaves behind.
func (d directory) removeTemporary() error {
	entries, err := os.ReadDir(d.path)
	for _, e := range entries {
		name := e.Name()
		if strings.HasPrefix(name, d.tempPrefix()) && strings.HasSuffix(name, tempSuffix) && !inUse(d.join(name)) {
			err = errors.Join(err, os.Remove(d.join(name)))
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
	_ = syscall.Flock(int(temp.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) // for inUse; some file systems have no locks
	name, err := fill(temp)
	if err = errors.Join(err, temp.Close()); err == nil {
		err = os.Rename(temp.Name(), d.join(name))
	}
	if err != nil {
		return errors.Join(err, os.Remove(temp.Name()))
	}
	if d.syncDir == nil {
		d.syncDir = durable.SyncDir
	}
	if err := d.syncDir(d.path); err != nil {
		return fmt.Errorf("%w: %w", errUnsynced, err)
	}
	return nil
}

// readVouched returns the name that writeVouched stored, or "".
func (d directory) readVouched() (string, error) {
	if d.own != nil {
		return d.own.Vouched, nil
	}
	text, err := smallfile.Data.Read(d.join(d.markerName()))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return strings.TrimSpace(string(text)), err
}

func (d directory) writeVouched(name string) error {
	if err := d.own.update(func() { d.own.Vouched = name }); err != nil {
		return err
	}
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
		return d.own != nil && d.own.Mismatch, nil
	}
	return err == nil, err
}

func (d directory) writeMismatch(unresolved bool) error {
	return errors.Join(d.own.update(func() { d.own.Mismatch = unresolved }), d.markMismatch(unresolved))
}

func (d directory) markMismatch(unresolved bool) error {
	if unresolved {
		return d.publish(func(f *os.File) (string, error) { return d.mismatchName(), f.Sync() })
	}
	if err := os.Remove(d.join(d.mismatchName())); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
