package wal_test

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"sluice/stages/persist/wal"
	"sluice/tests/testkit/need"
)

const watermarkFile = ".synced.tmp"

// liveLog is a log on the real disk whose files are read while it grows.
type liveLog struct {
	*wal.WAL
	t   *testing.T
	dir string
}

func realConfig(dir string) wal.Config {
	return wal.Config{Dir: dir, TrackSyncs: true, SegmentBytes: 16 << 10}
}

func newLiveLog(t *testing.T) *liveLog {
	l := &liveLog{t: t, dir: filepath.Join(t.TempDir(), "wal")}
	l.WAL = create(t, realConfig(l.dir))
	t.Cleanup(l.Abandon)
	syncUpTo(t, l.WAL, 3)
	return l
}

// read returns the content of the files that match pattern, by name.
func (l *liveLog) read(pattern string) map[string][]byte {
	paths, err := filepath.Glob(filepath.Join(l.dir, pattern))
	must(l.t, err)
	files := map[string][]byte{}
	for _, path := range paths {
		files[filepath.Base(path)], err = os.ReadFile(path)
		must(l.t, err)
	}
	return files
}

// writeFiles creates or overwrites files as cp does, and returns dir.
func writeFiles(t *testing.T, dir string, sets ...map[string][]byte) string {
	must(t, os.MkdirAll(dir, 0o700))
	for _, files := range sets {
		for name, content := range files {
			must(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
		}
	}
	return dir
}

// wantEntries fails the test unless an inspection and two starts all find n entries in dir.
func wantEntries(t *testing.T, dir string, n int) {
	t.Helper()
	found, err := wal.Inspect(dir, wal.Snapshot{})
	must(t, err)
	must(t, found.Recovery.Check(wal.Applied{Index: 1, Term: 1, SoleVoter: true}))
	for range 2 {
		w, got, _, err := wal.OpenNewest(realConfig(dir), wal.Snapshot{})
		must(t, err)
		w.Abandon()
		if len(got.Entries) != n {
			t.Fatalf("%d entries, want %d", len(got.Entries), n)
		}
	}
}

func wantDamage(t *testing.T, dir, evidence string) {
	t.Helper()
	_, err := wal.Inspect(dir, wal.Snapshot{})
	if damage, ok := errors.AsType[*wal.DamageError](err); !ok || !strings.Contains(damage.Error(), evidence) {
		t.Fatalf("got %v, want damage with %q", err, evidence)
	}
}

func needLinux(t *testing.T) {
	if runtime.GOOS != "linux" {
		need.SkipMissing(t, errors.New("needs the birth time of a file, or space beyond its end"))
	}
}

func TestCopyWithANewerWatermarkOpens(t *testing.T) {
	for name, target := range map[string]func(*testing.T, string) string{
		"elsewhere": func(t *testing.T, _ string) string { return t.TempDir() },
		"in place of the deleted original": func(t *testing.T, original string) string {
			needLinux(t)
			must(t, os.RemoveAll(original)) // ext4 reuses the inodes
			return original
		},
		"over the original": func(t *testing.T, original string) string {
			needLinux(t)
			return original
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLiveLog(t)
			segments := l.read("*.wal")
			syncUpTo(t, l.WAL, 6)
			watermark := l.read(watermarkFile)
			l.Abandon()
			wantEntries(t, writeFiles(t, target(t, l.dir), segments, watermark), 3)
		})
	}
}

func TestCopyWarnsIfItLacksSyncedRecords(t *testing.T) {
	l := newLiveLog(t)
	older := l.read("*.wal")
	syncUpTo(t, l.WAL, 6)
	for warnings, segments := range []map[string][]byte{l.read("*.wal"), older} {
		core, logged := observer.New(zap.WarnLevel)
		cfg := realConfig(writeFiles(t, t.TempDir(), segments, l.read(watermarkFile)))
		cfg.Log = zap.New(core)
		w, _, _, err := wal.OpenNewest(cfg, wal.Snapshot{})
		must(t, err)
		w.Abandon()
		if got := logged.FilterMessageSnippet("lacks the newest records").Len(); got != warnings {
			t.Errorf("%d warnings, want %d", got, warnings)
		}
	}
}

func TestCopyAcrossASegmentCutOpens(t *testing.T) {
	l := newLiveLog(t)
	oldSegments, oldWatermark := l.read("*.wal"), l.read(watermarkFile)
	for l.Segments() == 1 {
		syncUpTo(t, l.WAL, l.LastIndex()+1)
	}
	wantEntries(t, writeFiles(t, t.TempDir(), oldSegments, l.read(watermarkFile)), 3)
	wantEntries(t, writeFiles(t, t.TempDir(), oldWatermark, l.read("*.wal")), int(l.LastIndex()))
}

func TestGapBetweenWritesIsAcceptedOnlyInACopy(t *testing.T) {
	const block = 4096
	l, name := newLiveLog(t), filepath.Base(segmentPath(0, 0))
	early := l.read(name)[name]
	for !slices.ContainsFunc(l.read(name)[name][2*block:], func(b byte) bool { return b != 0 }) {
		syncUpTo(t, l.WAL, l.LastIndex()+1)
	}
	late, watermark := l.read(name)[name], l.read(watermarkFile)
	l.Abandon()
	overtaken := map[string][]byte{name: slices.Concat(early[:block], late[block:])}
	wantEntries(t, writeFiles(t, t.TempDir(), overtaken, watermark), 3)
	wantDamage(t, writeFiles(t, l.dir, overtaken), "synced up to")

	clear(late[block : block+512])
	wantDamage(t, writeFiles(t, t.TempDir(), map[string][]byte{name: late}, watermark), "synced up to")
}

func TestCopyIgnoresASnapshotThatItsDatabaseMayLack(t *testing.T) {
	l := newLiveLog(t)
	l.AppendSnapshot(wal.Snapshot{Index: 3, Term: 1, ConfState: &raftpb.ConfState{Voters: []uint64{1}}})
	l.AppendEntry(&raftpb.Entry{Term: new(uint64(2)), Index: new(uint64(4))})
	l.AppendState(wal.HardState{Term: 2, Vote: 1, Commit: 4})
	l.AppendSnapshot(wal.Snapshot{Index: 4, Term: 2, ConfState: &raftpb.ConfState{Voters: []uint64{1}}})
	must(t, l.Close())
	for dir, want := range map[string]uint64{l.dir: 4, writeFiles(t, t.TempDir(), l.read("*")): 3} {
		found, err := wal.Inspect(dir, wal.Snapshot{})
		must(t, err)
		if found.Recovery.Snapshot.Index != want {
			t.Errorf("the log begins at %d, want %d", found.Recovery.Snapshot.Index, want)
		}
	}
}

func TestLostTailIsDetectedAfterARenameAndAChangeOfOwner(t *testing.T) {
	l := newLiveLog(t)
	segments := l.read("*.wal")
	syncUpTo(t, l.WAL, 6)
	l.Abandon()
	moved := l.dir + "-moved"
	must(t, os.Rename(l.dir, moved))
	path := filepath.Join(moved, watermarkFile)
	must(t, errors.Join(os.Chmod(path, 0o660), os.Chown(path, os.Getuid(), os.Getgid())))
	wantDamage(t, writeFiles(t, moved, segments), watermarkFile)
}

func TestCopyIsAnOriginalAfterItsFirstStart(t *testing.T) {
	l := newLiveLog(t)
	segments := l.read("*.wal")
	syncUpTo(t, l.WAL, 6)
	dir := writeFiles(t, t.TempDir(), l.read("*"))
	wantEntries(t, dir, 6)
	wantDamage(t, writeFiles(t, dir, segments), watermarkFile)
}

func TestWatermarkWithoutAnOriginCountsOnlyIfModifiedAfterItsCreation(t *testing.T) {
	needLinux(t)
	l := newLiveLog(t)
	segments := l.read("*.wal")
	syncUpTo(t, l.WAL, 6)
	older := map[string][]byte{watermarkFile: l.read(watermarkFile)[watermarkFile][:20]}
	before := time.Now()
	dir := writeFiles(t, t.TempDir(), segments, older)
	path := filepath.Join(dir, watermarkFile)
	must(t, os.Chtimes(path, time.Time{}, time.Now().Add(time.Second)))
	wantDamage(t, dir, watermarkFile)
	must(t, os.Chtimes(path, time.Time{}, before))
	wantEntries(t, dir, 3)
}
