package scenarios

import (
	"io/fs"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"time"

	"sluice/stages/persist/wal"
	"sluice/stages/persist/wal/fault"
)

// disk is one member's disk: its log is simulated, everything else is real.
type disk struct {
	wal.Disk // snapshots and what the database needs

	mu   sync.Mutex // guards log, slow, lies: the member's stages and the faults
	log  *fault.Disk
	slow time.Duration // of each sync
	lies bool          // a sync does nothing: a planted fault
}

func newDisk() *disk {
	d := &disk{}
	d.put(fault.New())
	return d
}

func (d *disk) put(log *fault.Disk) {
	log.Before(func(op fault.Op) error {
		if op.Kind == fault.Sync || op.Kind == fault.SyncDir {
			d.mu.Lock()
			slow := d.slow
			d.mu.Unlock()
			time.Sleep(slow)
		}
		return nil
	})
	d.mu.Lock()
	d.log = log
	d.mu.Unlock()
}

// delay makes each sync of the log take that long.
func (d *disk) delay(slow time.Duration) {
	d.mu.Lock()
	d.slow = slow
	d.mu.Unlock()
}

// lose is a power failure: what was not synced may be gone, in part.
func (d *disk) lose(rng *rand.Rand) { d.put(d.current().Crash(rng)) }

// kill keeps everything, but gives the locks back.
func (d *disk) kill() { d.put(d.current().Kill()) }

func (d *disk) current() *fault.Disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.log
}

// of returns the disk that name is on.
func (d *disk) of(name string) wal.FS {
	if strings.Contains(name, "/wal") {
		return d.current()
	}
	return d.Disk
}

func (d *disk) Open(name string, flag int, perm os.FileMode) (wal.File, error) {
	f, err := d.of(name).Open(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return file{f, d}, nil
}

func (d *disk) Rename(from, to string) error                 { return d.of(from).Rename(from, to) }
func (d *disk) Remove(name string) error                     { return d.of(name).Remove(name) }
func (d *disk) RemoveAll(name string) error                  { return d.of(name).RemoveAll(name) }
func (d *disk) MkdirAll(name string, perm fs.FileMode) error { return d.of(name).MkdirAll(name, perm) }
func (d *disk) List(dir string) ([]string, error)            { return d.of(dir).List(dir) }

// SyncDir makes names durable on both: the folder of the log is a name in one that is real.
func (d *disk) SyncDir(dir string) error {
	if err := d.current().MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := d.current().SyncDir(dir); err != nil {
		return err
	}
	if strings.Contains(dir, "/wal") {
		return nil
	}
	return d.Disk.SyncDir(dir)
}

// file is a file whose Sync does nothing while its disk lies.
type file struct {
	wal.File
	disk *disk
}

func (f file) Sync() error {
	f.disk.mu.Lock()
	lies := f.disk.lies
	f.disk.mu.Unlock()
	if lies {
		return nil
	}
	return f.File.Sync()
}

// lie makes all syncs from now on do nothing.
func (d *disk) lie() {
	d.mu.Lock()
	d.lies = true
	d.mu.Unlock()
}
