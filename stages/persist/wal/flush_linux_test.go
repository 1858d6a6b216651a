package wal

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

// realLog returns a log on the real disk that has synced one entry and buffered another.
func realLog(t *testing.T) (*WAL, Config) {
	t.Helper()
	c := Config{Dir: filepath.Join(t.TempDir(), "wal"), TrackSyncs: true, SegmentBytes: 1 << 20}.filled()
	w, err := Create(c, Metadata{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = w.Close() }) // some tests break the log
	w.AppendEntry(&raftpb.Entry{Index: new(uint64(1)), Term: new(uint64(1))})
	if _, err := w.Flush(true); err != nil {
		t.Fatal(err)
	}
	w.AppendEntry(&raftpb.Entry{Index: new(uint64(2)), Term: new(uint64(1))})
	return w, c
}

// replace closes *file and opens path in its place.
func replace(t *testing.T, file *File, path string, flag int) {
	t.Helper()
	other, err := Disk{}.Open(path, flag, 0)
	if err = errors.Join(err, (*file).Close()); err != nil {
		t.Fatal(err)
	}
	*file = other
}

func TestFlushRecordsOnlyThePreviousSync(t *testing.T) {
	w, c := realLog(t)
	previous := w.durable
	timing, err := w.Flush(true)
	if err != nil || timing.Sync <= 0 || w.durable != w.end() {
		t.Fatalf("%+v, durable at %v of %v: %v", timing, w.durable, w.end(), err)
	}
	if at, found, _ := readWatermark(c, w.metadata); !found || at != previous {
		t.Errorf("watermark at %v, want %v", at, previous)
	}
}

func TestFlushReportsTheCallThatFailed(t *testing.T) {
	for name, c := range map[string]struct {
		flag  int
		cause syscall.Errno
	}{
		"append to segment": {os.O_RDONLY, syscall.EBADF},
		"sync segment":      {os.O_WRONLY, syscall.EINVAL}, // the null device takes writes, but cannot sync
	} {
		w, _ := realLog(t)
		durable := w.durable
		replace(t, &w.segs[0].file, os.DevNull, c.flag)
		_, err := w.Flush(true)
		if !errors.Is(err, c.cause) || !strings.HasPrefix(err.Error(), name) || w.durable != durable {
			t.Errorf("%s: durable at %v, was %v: %v", name, w.durable, durable, err)
		}
	}
}

func TestFlushGoesOnWithoutItsWatermark(t *testing.T) {
	w, _ := realLog(t)
	durable := w.durable
	replace(t, &w.watermark.file, os.DevNull, os.O_RDONLY)
	if _, err := w.Flush(true); err != nil || w.durable == durable || w.watermark.file != nil {
		t.Errorf("durable at %v, was %v; watermark %v: %v", w.durable, durable, w.watermark.file, err)
	}
}
