package cluster

import (
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"sluice/stages/persist/wal"
)

// Disk is the volume of a member's WAL.
type Disk struct {
	latency atomic.Int64 // of a sync, in nanoseconds
	fillers atomic.Int64
	stalled gate
}

func newDisk(latency time.Duration) *Disk {
	d := &Disk{}
	d.SetLatency(latency)
	return d
}

// SetLatency sets how long each sync takes.
func (d *Disk) SetLatency(latency time.Duration) { d.latency.Store(int64(latency)) }

// Slow makes each sync take longer until heal is called.
func (d *Disk) Slow(by time.Duration) (heal func()) {
	d.latency.Add(int64(by))
	return func() { d.latency.Add(-int64(by)) }
}

// Stall lets no sync finish until resume is called.
func (d *Disk) Stall() (resume func()) { return d.stalled.shut() }

// Fill makes the volume report almost no free space until free is called. Writes still succeed.
func (d *Disk) Fill() (free func()) {
	d.fillers.Add(1)
	return func() { d.fillers.Add(-1) }
}

// files is the wal.FS of one process. It uses the real files, and remembers what their unsynced writes have replaced.
// Changes of names and sizes are durable at once; tests/deterministic loses those too.
type files struct {
	wal.Disk
	volume   *Disk
	detached chan struct{}

	mu       sync.Mutex            // guards the rest
	syncs    int                   // that have begun
	awaited  map[int]chan struct{} // by the number of a sync
	unsynced map[*file][]replaced
}

// replaced is what a file held before a write.
type replaced struct {
	offset int64
	data   []byte
}

func newFiles(volume *Disk) *files {
	return &files{
		volume: volume, detached: make(chan struct{}), unsynced: map[*file][]replaced{}, awaited: map[int]chan struct{}{},
	}
}

// detach fails all further syncs.
func (fs *files) detach() { close(fs.detached) }

// FreeBytes makes the member measure this volume instead of the real one.
func (fs *files) FreeBytes() int64 {
	if fs.volume.fillers.Load() > 0 {
		return 64 << 10
	}
	return 1 << 40
}

func (fs *files) Open(name string, flag int, perm os.FileMode) (wal.File, error) {
	f, err := fs.Disk.Open(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return &file{File: f, fs: fs}, nil
}

func (fs *files) SyncDir(string) error { return fs.awaitSync() }

func (fs *files) atSync(n int) <-chan struct{} {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	n += fs.syncs
	fs.awaited[n] = make(chan struct{})
	return fs.awaited[n]
}

func (fs *files) awaitSync() error {
	fs.mu.Lock()
	fs.syncs++
	if awaited := fs.awaited[fs.syncs]; awaited != nil {
		close(awaited)
	}
	fs.mu.Unlock()
	select {
	case <-time.After(time.Duration(fs.volume.latency.Load())):
		fs.volume.stalled.pass(fs.detached)
	case <-fs.detached:
	}
	select {
	case <-fs.detached:
		return syscall.EIO
	default:
		return nil
	}
}

// tear undoes the unsynced writes to some sectors.
func (fs *files) tear(rng *rand.Rand) {
	const sectorBytes = 512
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for f, writes := range fs.unsynced {
		// A fair coin would almost never drop all of a large write, or only one of its sectors.
		share, lost := []float64{1, 1, 0.9, 0.5, 0.1, 0}[rng.IntN(6)], map[int64]bool{}
		for i := len(writes) - 1; i >= 0; i-- {
			for offset, data := writes[i].offset, writes[i].data; len(data) > 0; {
				sector, n := offset/sectorBytes, min(int64(len(data)), sectorBytes-offset%sectorBytes)
				if _, drawn := lost[sector]; !drawn {
					lost[sector] = rng.Float64() < share
				}
				if lost[sector] {
					_, err := f.File.WriteAt(data[:n], offset)
					must(err)
				}
				offset, data = offset+n, data[n:]
			}
		}
	}
}

type file struct {
	wal.File
	fs *files
}

func (f *file) WriteAt(p []byte, offset int64) (int, error) {
	old := make([]byte, len(p))
	_, _ = f.ReadAt(old, offset) // what lies beyond the end counts as zeros
	f.fs.mu.Lock()
	f.fs.unsynced[f] = append(f.fs.unsynced[f], replaced{offset, old})
	f.fs.mu.Unlock()
	return f.File.WriteAt(p, offset)
}

// Sync covers the writes that came before it.
func (f *file) Sync() error {
	f.fs.mu.Lock()
	covered := len(f.fs.unsynced[f])
	f.fs.mu.Unlock()
	if err := f.fs.awaitSync(); err != nil {
		return err
	}
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if writes := f.fs.unsynced[f]; len(writes) > covered {
		f.fs.unsynced[f] = writes[covered:]
	} else {
		delete(f.fs.unsynced, f)
	}
	return nil
}

func (f *file) Close() error {
	f.fs.mu.Lock()
	delete(f.fs.unsynced, f)
	f.fs.mu.Unlock()
	return f.File.Close()
}
