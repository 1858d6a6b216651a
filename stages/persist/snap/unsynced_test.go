package snap

import (
	"bytes"
	"errors"
	"io"
	"os"
	"syscall"
	"testing"
	"time"

	"sluice/stages/persist/wal"
	"sluice/tests/testkit/bubble"
)

// The first sync fails, which shows how much was written before it. A later sync would not report that loss.
func TestReceivedDatabaseIsSyncedWhileItArrives(t *testing.T) {
	dir, data := t.TempDir(), make([]byte, 2*unsyncedBytesMax+1)
	data[len(data)-1] = 1
	failing := &failingDisk{op: "sync", err: syscall.EIO}
	bubble.Test(t, func(t *testing.T) { // a busy machine could otherwise reach syncWaitMax
		n, err := Open(Config{Path: dir, Disk: failing}).SaveDB(1, bytes.NewReader(data))
		if left, _ := os.ReadDir(dir); !errors.Is(err, syscall.EIO) || n != unsyncedBytesMax || len(left) > 0 {
			t.Errorf("received %d bytes before the first sync, and left %v: %v", n, left, err)
		}
	})
	for _, cfg := range []Config{{Disk: wal.Disk{}}, {Disk: failing, UnsafeNoFsync: true}} {
		cfg.Path = t.TempDir()
		d := Open(cfg)
		_, err := d.SaveDB(1, bytes.NewReader(data))
		if saved, _ := os.ReadFile(d.DBPath(1)); err != nil || !bytes.Equal(saved, data) {
			t.Errorf("UnsafeNoFsync %t: saved %d of %d bytes: %v", cfg.UnsafeNoFsync, len(saved), len(data), err)
		}
	}
}

func TestSlowSyncNeitherStallsTheSenderNorLosesItsError(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := &syncingWriter{to: io.Discard, sync: func() error { time.Sleep(time.Minute); return syscall.EIO }}
		data := make([]byte, unsyncedBytesMax/2)
		for _, wait := range []time.Duration{0, syncWaitMax, syncWaitMax} {
			began := time.Now()
			if _, err := w.Write(data); err != nil || time.Since(began) != wait {
				t.Errorf("a write took %v: %v", time.Since(began), err)
			}
		}
		if err := w.await(nil); !errors.Is(err, syscall.EIO) || w.took != time.Minute {
			t.Errorf("the syncs took %v: %v", w.took, err)
		}
	})
}
