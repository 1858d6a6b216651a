package deterministic

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"sluice/stages/persist/wal"
	"sluice/stages/persist/wal/fault"
)

var errDead = errors.New("the simulated process has died")

// disk keeps a member's log on the fault disk. Snapshot and database files are real, because bbolt maps them.
type disk struct {
	logDir string
	log    *fault.Disk
	fuse   int          // the process dies just before the fuse-th modification from now; 0 for never
	dead   bool         // no modification reaches the disk any more
	synced func([]byte) // receives each write to a segment once it is durable; nil during boot
}

// modify runs op unless the process has died.
func (d *disk) modify(op func() error) error {
	if d.fuse > 0 {
		d.fuse--
		d.dead = d.dead || d.fuse == 0
	}
	if d.dead {
		return errDead
	}
	return op()
}

func (d *disk) holdsLog(name string) bool { return strings.HasPrefix(name, d.logDir) }

func (d *disk) of(name string) wal.FS {
	if d.holdsLog(name) {
		return d.log
	}
	return wal.Disk{}
}

func (d *disk) Open(name string, flag int, perm fs.FileMode) (wal.File, error) {
	if d.dead && flag&(os.O_CREATE|os.O_TRUNC) != 0 {
		return nil, errDead
	}
	f, err := d.of(name).Open(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return &file{File: f, disk: d, segment: d.holdsLog(name) && !strings.HasPrefix(filepath.Base(name), ".")}, nil
}

func (d *disk) List(dir string) ([]string, error) { return d.of(dir).List(dir) }

func (d *disk) Rename(from, to string) error {
	return d.modify(func() error { return d.of(from).Rename(from, to) })
}

func (d *disk) Remove(name string) error {
	return d.modify(func() error { return d.of(name).Remove(name) })
}

func (d *disk) RemoveAll(name string) error {
	return d.modify(func() error { return d.of(name).RemoveAll(name) })
}

func (d *disk) MkdirAll(name string, perm fs.FileMode) error {
	return d.modify(func() error { return d.of(name).MkdirAll(name, perm) })
}

// SyncDir always goes to the fault disk: the parent of the log directory is real, but the name in it is simulated.
func (d *disk) SyncDir(dir string) error {
	return d.modify(func() error { return errors.Join(d.log.MkdirAll(dir, 0o700), d.log.SyncDir(dir)) })
}

type file struct {
	wal.File
	disk     *disk
	segment  bool
	unsynced []byte
}

func (f *file) WriteAt(p []byte, off int64) (n int, err error) {
	err = f.disk.modify(func() error {
		if f.segment && f.disk.synced != nil {
			f.unsynced = append(f.unsynced, p...)
		}
		n, err = f.File.WriteAt(p, off)
		return err
	})
	return n, err
}

func (f *file) Truncate(size int64) error {
	return f.disk.modify(func() error { return f.File.Truncate(size) })
}

func (f *file) Allocate(size int64) error {
	return f.disk.modify(func() error { return f.File.Allocate(size) })
}

func (f *file) Sync() error {
	err := f.disk.modify(f.File.Sync)
	if err == nil && len(f.unsynced) > 0 {
		f.disk.synced(f.unsynced)
		f.unsynced = f.unsynced[:0]
	}
	return err
}
