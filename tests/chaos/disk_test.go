//go:build integration || long

package chaos

import (
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

// stallScope says which of a member's syncs a stall holds.
type stallScope string

const (
	wholeDisk stallScope = "disk"
	walOnly   stallScope = "WAL"
)

// disk stalls a member's syncs, and imitates a power loss. SIGKILL alone would leave unsynced writes in the page cache.
//
// The WAL loses everything after its last sync. The database keeps even its unsynced writes, which is the worst case
// for the rule that it never runs ahead of the WAL.
type disk struct {
	mu      sync.Mutex
	scope   stallScope       // empty unless stalled
	resumed chan struct{}    // closed at the end of the stall
	synced  map[string]int64 // the synced length of each WAL segment, by its name
}

// newDisk takes effect at the member's next start.
func newDisk(t *testing.T, m *process.Daemon) *disk {
	d := &disk{synced: map[string]int64{}}
	m.HoldSyncs(d.beforeSync)
	t.Cleanup(d.resume)
	return d
}

func (d *disk) beforeSync(link string) {
	path, _ := os.Readlink(link) // fails only if the member is dead
	isWAL := filepath.Ext(path) == ".wal"
	d.mu.Lock()
	defer d.mu.Unlock()
	for d.scope == wholeDisk || d.scope == walOnly && isWAL {
		resumed := d.resumed
		d.mu.Unlock()
		<-resumed
		d.mu.Lock()
	}
	if !isWAL {
		return
	}
	segment, err := os.Open(link)
	if err != nil {
		return // the member has died before this sync
	}
	defer func() { _ = segment.Close() }() // it was only read
	name := filepath.Base(path)
	d.synced[name] = endOfFrames(segment, d.synced[name])
}

// endOfFrames returns the offset after the last frame of a WAL segment. A frame begins at offset.
func endOfFrames(segment io.ReaderAt, offset int64) int64 {
	var header [8]byte
	for {
		_, err := segment.ReadAt(header[:], offset)
		word := binary.LittleEndian.Uint64(header[:])
		if err != nil || word == 0 {
			return offset
		}
		record, padding := word&(1<<56-1), word>>56&7
		offset += int64(len(header)) + int64(record+padding)
	}
}

func (d *disk) stall(scope stallScope) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.scope == "" {
		d.resumed = make(chan struct{})
	}
	d.scope = scope
}

func (d *disk) resume() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.scope != "" {
		close(d.resumed)
	}
	d.scope = ""
}

// dropUnsynced erases what the dead member m had written to its WAL but not synced, and ends the stall.
func (d *disk) dropUnsynced(t *testing.T, m *process.Daemon) {
	t.Helper()
	defer d.resume()
	d.mu.Lock()
	defer d.mu.Unlock()
	for name, synced := range d.synced {
		segment, err := os.OpenFile(filepath.Join(walDir(m), name), os.O_RDWR, 0)
		testkit.Check(t, err)
		dropped, err := segment.WriteAt(make([]byte, endOfFrames(segment, synced)-synced), synced)
		testkit.Check(t, errors.Join(err, segment.Close()))
		t.Logf("%s loses %d bytes of %s", m.Name, dropped, name)
	}
}

func walDir(m *process.Daemon) string { return filepath.Join(m.Dir, "member", "wal") }
