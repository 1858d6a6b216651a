package snap

import (
	"bytes"
	"errors"
	"os"
	"syscall"
	"testing"

	"sluice/stages/persist/wal"
)

// The first sync fails, which shows how much was written before it. A later sync would not report that loss.
func TestReceivedDatabaseIsSyncedWhileItArrives(t *testing.T) {
	dir, data := t.TempDir(), make([]byte, 2*unsyncedBytesMax+1)
	data[len(data)-1] = 1
	failing := &failingDisk{op: "sync", err: syscall.EIO}
	n, err := Open(Config{Path: dir, Disk: failing}).SaveDB(1, bytes.NewReader(data))
	if left, _ := os.ReadDir(dir); !errors.Is(err, syscall.EIO) || n != unsyncedBytesMax || len(left) > 0 {
		t.Errorf("received %d bytes before the first sync, and left %v: %v", n, left, err)
	}
	for _, cfg := range []Config{{Disk: wal.Disk{}}, {Disk: failing, UnsafeNoFsync: true}} {
		cfg.Path = t.TempDir()
		d := Open(cfg)
		_, err := d.SaveDB(1, bytes.NewReader(data))
		if saved, _ := os.ReadFile(d.DBPath(1)); err != nil || !bytes.Equal(saved, data) {
			t.Errorf("UnsafeNoFsync %t: saved %d of %d bytes: %v", cfg.UnsafeNoFsync, len(saved), len(data), err)
		}
	}
}
