package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"go.uber.org/zap"

	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/backend"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func serve(content []byte) func(context.Context) (int64, io.ReadCloser, error) {
	return func(context.Context) (int64, io.ReadCloser, error) {
		return int64(len(content)), io.NopCloser(bytes.NewReader(content)), nil
	}
}

// start returns the worker of a healthy member that has just started. It keeps one backup.
func start(t *testing.T, dir string) *Worker {
	path := filepath.Join(t.TempDir(), "db")
	db, err := backend.Open(backend.Config{Path: path, UnsafeNoFsync: true, MappingBytes: 1 << 16})
	check(t, err)
	check(t, db.Close())
	content, err := os.ReadFile(path)
	check(t, err)
	env := worker.Env{ID: 0xab, Log: zap.NewNop(), RequestTimeout: time.Minute}
	never := func() bool { return false }
	return New(env, Config{
		Dir: dir, Interval: time.Hour, Keep: func() int { return 1 }, Failures: NewFailures(prometheus.NewRegistry()),
		Board:    announce.New(env, announce.Config{Applied: func() uint64 { return 0 }}),
		Snapshot: serve(content), Draining: never, Corrupt: never,
		Barrier: func(context.Context) error { return nil }, CheckRoom: func(int64) error { return nil },
	})
}

// stepWhenDue runs one step in a later millisecond than anything before or after it.
func stepWhenDue(t *testing.T, w *Worker) {
	time.Sleep(2 * time.Millisecond)
	w.core.due = time.Time{}
	w.step(t.Context())
	time.Sleep(2 * time.Millisecond)
}

func names(t *testing.T, w *Worker) (list []string) {
	entries, err := os.ReadDir(w.dir.path)
	check(t, err)
	for _, e := range entries {
		list = append(list, e.Name())
	}
	return list
}

func failures(t *testing.T, w *Worker) float64 {
	var m dto.Metric
	check(t, w.cfg.Failures.Write(&m))
	return m.GetCounter().GetValue()
}

func setFenced(w *Worker, fenced bool) {
	w.cfg.Board.Update(func(s *announce.Status) { s.Fenced = fenced })
}

func TestFailedBackupIsCountedAndChangesNoFile(t *testing.T) {
	refusal := errors.New("refused")
	stalled := func(context.Context) (int64, io.ReadCloser, error) {
		r, _ := io.Pipe()
		return 4096, r, nil
	}
	for name, spoil := range map[string]func(*Worker){
		"no quorum": func(w *Worker) { w.cfg.Barrier = func(context.Context) error { return refusal } },
		"no space":  func(w *Worker) { w.cfg.CheckRoom = func(int64) error { return refusal } },
		"damage":    func(w *Worker) { w.cfg.Snapshot = serve(make([]byte, 1<<15)) },
		"remap":     func(w *Worker) { w.cfg.Snapshot, w.cfg.Draining = stalled, func() bool { return true } },
		"fenced meanwhile": func(w *Worker) {
			w.cfg.CheckRoom = func(int64) error { setFenced(w, true); return nil }
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := start(t, filepath.Join(t.TempDir(), "new", "backups"))
			stepWhenDue(t, w)
			before, last := names(t, w), w.cfg.Board.Local().LastBackup
			spoil(w)
			stepWhenDue(t, w)
			if after := names(t, w); len(before) != 1 || !slices.Equal(before, after) {
				t.Errorf("files changed from %q to %q", before, after)
			}
			if n, got := failures(t, w), w.cfg.Board.Local().LastBackup; n != 1 || !got.Equal(last) {
				t.Errorf("%v failures and last backup %v, want 1 and %v", n, got, last)
			}
		})
	}
}

func TestBackupWaitsForTheFenceToLift(t *testing.T) {
	w := start(t, t.TempDir())
	setFenced(w, true)
	stepWhenDue(t, w)
	if len(names(t, w)) != 0 || failures(t, w) != 0 {
		t.Fatalf("a fenced member wrote %q and failed %v times", names(t, w), failures(t, w))
	}
	setFenced(w, false)
	w.step(t.Context())
	if len(names(t, w)) != 1 {
		t.Errorf("files after the fence was lifted: %q", names(t, w))
	}
}

func TestCorruptAlarmSuspendsPruning(t *testing.T) {
	w := start(t, t.TempDir())
	w.cfg.Corrupt = func() bool { return true }
	stepWhenDue(t, w)
	stepWhenDue(t, w)
	if files, err := w.dir.list(); err != nil || len(files) != 2 {
		t.Errorf("files: %q, want both backups", names(t, w))
	}
}

func TestVouchedBackupSurvivesARestart(t *testing.T) {
	w := start(t, t.TempDir())
	stepWhenDue(t, w)
	vouched := names(t, w)[0]
	w.cfg.Board.Update(func(s *announce.Status) { s.CleanPassBegan = time.Now() })
	stepWhenDue(t, w)
	last := w.cfg.Board.Local().LastBackup

	w = start(t, w.dir.path)
	check(t, w.resume())
	if got := w.cfg.Board.Local().LastBackup; !got.Equal(last) || w.core.isDue(time.Now()) {
		t.Errorf("after the restart: last backup %v, due %v; want %v and an hour later", got, w.core.due, last)
	}
	stepWhenDue(t, w)
	latest := newFile(w.cfg.Board.Local().LastBackup, w.env.ID, 1).name()
	if got, want := names(t, w), []string{w.dir.markerName(), vouched, latest}; !slices.Equal(got, want) {
		t.Errorf("files %q, want %q", got, want)
	}
}

func TestOnlyOwnFilesAreDeleted(t *testing.T) {
	w := start(t, t.TempDir())
	old := time.Now().Add(-2 * time.Hour)
	foreign := []string{".sluice-abc-1.tmp", "manual.db", newFile(old, 0xabc, 1).name()}
	for _, name := range append([]string{".sluice-ab-1.tmp", newFile(old, 0xab, 1).name()}, foreign...) {
		check(t, os.WriteFile(w.dir.join(name), nil, 0o600))
	}
	stepWhenDue(t, w)
	latest := newFile(w.cfg.Board.Local().LastBackup, w.env.ID, 1).name()
	if got, want := names(t, w), append(foreign, latest); !slices.Equal(got, want) {
		t.Errorf("files %q, want %q", got, want)
	}
	info, err := os.Stat(w.dir.join(latest))
	check(t, err)
	if info.Mode() != 0o600 {
		t.Errorf("a backup has mode %v", info.Mode())
	}
}

func TestMismatchSuspendsPruningAcrossARestart(t *testing.T) {
	for name, resolve := range map[string]func(*announce.Status){
		"clean pass":       func(s *announce.Status) { s.CleanPassBegan = time.Now().Add(-time.Hour) },
		"scrubbing is off": func(s *announce.Status) { s.ScrubInterval = 0 },
	} {
		w := start(t, t.TempDir())
		w.cfg.Board.Update(func(s *announce.Status) { s.Mismatch = true })
		stepWhenDue(t, w)

		w = start(t, w.dir.path)
		w.cfg.Board.Update(func(s *announce.Status) { s.ScrubInterval = time.Hour })
		check(t, w.resume())
		stepWhenDue(t, w)
		if files, err := w.dir.list(); err != nil || len(files) != 2 {
			t.Errorf("%s: after the restart: %q, %v; want both backups", name, names(t, w), err)
		}
		w.cfg.Board.Update(resolve)
		stepWhenDue(t, w)
		if len(names(t, w)) != 1 {
			t.Errorf("%s: files %q, want only the newest backup", name, names(t, w))
		}
	}
}

func TestBackupsOfARemovedMemberExpireOnceANewerOneIsVouchedFor(t *testing.T) {
	const removed, other = 1, 2
	w := start(t, t.TempDir())
	w.cfg.Removed = func(id uint64) bool { return id == removed }
	earlier := time.Now().Add(-time.Hour)
	expiring, ahead, foreign := newFile(earlier, removed, 0), newFile(earlier, removed, 99), newFile(earlier, other, 0)
	for _, f := range []file{expiring, ahead, foreign} {
		check(t, os.WriteFile(w.dir.join(f.name()), nil, 0o600))
	}
	has := func(f file) bool { return slices.Contains(names(t, w), f.name()) }
	stepWhenDue(t, w)
	if !has(expiring) {
		t.Error("it was deleted before any scrub")
	}
	w.cfg.Board.Update(func(s *announce.Status) { s.CleanPassBegan = time.Now() })
	stepWhenDue(t, w)
	if has(expiring) || !has(ahead) || !has(foreign) {
		t.Errorf("the directory has %q", names(t, w))
	}
}

func TestBackupsFromBeforeAForcedStartOrOfATwinAreNotInherited(t *testing.T) {
	const bumped = 1_000_000_005
	w := start(t, t.TempDir())
	w.cfg.Removed = func(uint64) bool { return true }
	at := func(second int64, member uint64, revision int64) file {
		return newFile(time.Unix(second, 0), member, revision)
	}
	own, replaced := []file{at(10, w.env.ID, bumped), at(20, w.env.ID, bumped)}, at(3, 3, bumped)
	for _, f := range []file{at(1, 1, 9), at(2, 2, bumped), at(15, 2, bumped), replaced} {
		check(t, os.WriteFile(w.dir.join(f.name()), nil, 0o600))
	}
	w.core.vouched = own[1].name()
	if got := w.inherited(own); len(got) != 1 || got[0].name() != replaced.name() {
		t.Errorf("it inherits %v", got)
	}
}
