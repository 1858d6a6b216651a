package backend

import (
	"errors"
	"io"
	"math"
	"os"
	"sync"
	"syscall"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"sluice/internal/cgroup"
	"sluice/internal/progress"
)

// preloadTime is how long the writer leaves a file preloaded. An installed file is loaded while the writer runs.
const preloadTime = 10 * time.Second

// secondMappingMax is in bytes. A 32-bit process needs its addresses for bbolt's mapping.
const secondMappingMax = math.MaxInt / 8

// preloaded is a second mapping of a file that has just been opened. The check, bbolt and the index each walk all
// pages, and a kernel that reclaims idle cache would drop them in between unless they are mapped.
type preloaded struct {
	mu    sync.Mutex // the writer and whoever closes the file release it
	data  []byte
	since time.Time
}

// dataBytes returns the size of the file without the hole that bbolt leaves at its end. Reading that would waste page
// cache, and on tmpfs it would take space from the volume.
func dataBytes(h *os.File, size int64) (end int64) {
	defer func() { _, _ = h.Seek(0, io.SeekStart) }()
	for end < size {
		data, err := h.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			break
		}
		if err == nil {
			end, err = h.Seek(data, unix.SEEK_HOLE)
		}
		if err != nil || end <= data {
			return size
		}
	}
	return end
}

// fitsInCache reports whether a file of this size can stay in the page cache, within any cgroup's limit.
// Reading a larger one in advance only evicts its beginning again.
func fitsInCache(size int64) bool {
	const alwaysBytes = 32 << 20 // less than a member needs to run
	return size <= alwaysBytes || size <= cgroup.CacheBytes()
}

// loadFront reads the start of a file that does not fit in the page cache. Repeated walks would evict every page
// before its next use, but the kernel protects pages that were read twice, up to about half of the cache.
func (p *preloaded) loadFront(h *os.File, size int64, log *zap.Logger) {
	front, buf := min(cgroup.CacheBytes()/5*2, size), make([]byte, 1<<20)
	p.load(h, front, log)
	for range 2 {
		for offset := int64(0); offset < front; offset += int64(len(buf)) {
			_, _ = h.ReadAt(buf, offset) // the check reports a page that cannot be read
		}
	}
}

// load reads the file in one sequential pass. Where the kernel cannot do that, it is only asked to read ahead.
func (p *preloaded) load(h *os.File, size int64, log *zap.Logger) {
	step := progress.Begin(log, "reading the database", size, progress.Bytes)
	defer step.End()
	if size > 0 && size <= secondMappingMax {
		p.data, _ = syscall.Mmap(int(h.Fd()), 0, int(size), syscall.PROT_READ, syscall.MAP_PRIVATE) // nil on failure
	}
	if p.data == nil || !populate(p.data, step.Add) {
		readAhead(h, 0, size)
	}
	p.since = time.Now()
}

// release ends the mapping if it is at least that old. The mapping also holds the file's lock.
func (p *preloaded) release(age time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.data != nil && time.Since(p.since) >= age {
		_ = syscall.Munmap(p.data) // it fails only for a wrong address
		p.data = nil
	}
}
