package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// firstTemp is the name of the first segment until its head is durable.
const firstTemp = "first" + suffixTemp

// Create makes a log in c.Dir, which must not hold one yet. The directory may be missing, a link or a mount point, and
// may hold other files. A crash leaves a whole log or none: the first segment gets its name last.
func Create(c Config, m Metadata) (*WAL, error) {
	c = c.filled()
	first, err := claim(c)
	if err != nil {
		return nil, fmt.Errorf("create log %s: %w", c.Dir, err)
	}
	w := newWAL(c, m.Append(nil), []segment{first})
	if err := w.initialize(); err != nil {
		// A member that found a segment whose name may not be durable would consider itself initialized.
		err = errors.Join(err, c.Disk.Remove(w.segs[0].path))
		w.Abandon()
		return nil, fmt.Errorf("create log %s: %w", c.Dir, err)
	}
	return w, nil
}

// claim opens and locks the temporary first segment. The lock excludes another process that creates a log in the same
// directory, so nothing is modified before it is held.
func claim(c Config) (segment, error) {
	if err := c.Disk.MkdirAll(c.Dir, dirMode); err != nil {
		return segment{}, err
	}
	if err := checkNoLog(c); err != nil {
		return segment{}, err
	}
	path := filepath.Join(c.Dir, firstTemp)
	f, err := c.Disk.Open(path, os.O_RDWR|os.O_CREATE, fileMode)
	if err != nil {
		return segment{}, err
	}
	if err = f.Lock(); err == nil {
		err = checkNoLog(c)
	}
	if err != nil {
		return segment{}, errors.Join(err, f.Close())
	}
	return segment{path: path, file: f}, nil
}

func checkNoLog(c Config) error {
	names, err := c.Disk.List(c.Dir)
	if err == nil && hasSegment(names) {
		return os.ErrExist
	}
	return err
}

// initialize writes the head of the first segment and gives the segment its name.
func (w *WAL) initialize() (err error) {
	first := &w.segs[0]
	// The watermark of a deleted log would make this one look truncated.
	for _, name := range []string{watermarkName, spareName(0), spareName(1)} {
		if err := w.disk.Remove(filepath.Join(w.dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := first.file.Truncate(0); err != nil {
		return err
	}
	if err := reserve(first.file, first.path, w.preallocation(), w.log); err != nil {
		return err
	}
	w.enc.checksum()
	w.enc.record(recordMetadata, w.metadata)
	w.AppendSnapshot(Snapshot{})
	if _, err := w.flush(true); err != nil {
		return err
	}
	w.openWatermark(w.dir)
	if err := w.syncDir(w.dir); err != nil {
		return err
	}
	path := filepath.Join(w.dir, segmentName(0, 0))
	if err := w.disk.Rename(first.path, path); err != nil {
		return err
	}
	first.path = path
	w.publish()
	if err := w.syncNames(); err != nil {
		return err
	}
	w.prep.active, err = w.zeroingOf(first.file, first.path, w.tail)
	return err
}

// syncNames makes the names in the log's directory durable, and the name of the directory itself.
func (w *WAL) syncNames() error {
	if err := w.syncDir(w.dir); err != nil || w.noFsync {
		return err
	}
	return SyncParent(w.disk, w.dir)
}

// SyncParent makes the name of dir durable. It skips a parent that this process may not read, or that is on a read-only
// file system: dir was then prepared by the operator.
func SyncParent(disk FS, dir string) error {
	parent := filepath.Dir(filepath.Clean(dir))
	err := disk.SyncDir(parent)
	if err == nil || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS) || errors.Is(err, syscall.EINVAL) {
		return nil
	}
	return fmt.Errorf("sync directory %s: %w", parent, err)
}
