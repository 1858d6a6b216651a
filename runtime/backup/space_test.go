package backup

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"sluice/runtime/workers/announce"
)

// withBackups returns a worker that keeps two backups and finds five, at the revisions 1 to 5. A pass has vouched for
// the oldest.
func withBackups(t *testing.T) *Worker {
	w := start(t, t.TempDir())
	w.cfg.Keep = func() int { return 2 }
	for revision := range int64(5) {
		f := newFile(time.Now().Add(time.Duration(revision-9)*time.Hour), w.env.ID, revision+1)
		check(t, os.WriteFile(w.dir.join(f.name()), nil, 0o600))
		if revision == 0 {
			check(t, w.dir.writeVouched(f.name()))
		}
	}
	return w
}

func expectRevisions(t *testing.T, w *Worker, want ...int64) {
	t.Helper()
	files, err := w.dir.list()
	check(t, err)
	var got []int64
	for _, f := range files {
		got = append(got, f.revision)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the backups have the revisions %v, want %v", got, want)
	}
}

func refuseRoom(w *Worker) {
	w.cfg.CheckRoom = func(int64) error { return errors.New("not enough space") }
}

func failWith(err error) func(*Worker) {
	return func(w *Worker) {
		w.cfg.Snapshot = func(context.Context) (int64, io.ReadCloser, error) { return 0, nil, err }
	}
}

func TestBackupThatLacksSpacePrunes(t *testing.T) {
	for name, tc := range map[string]struct {
		spoil func(*Worker)
		left  []int64
	}{
		"refused":       {refuseRoom, []int64{1, 4, 5}},
		"volume full":   {failWith(&os.PathError{Err: syscall.ENOSPC}), []int64{1, 4, 5}},
		"over quota":    {failWith(syscall.EDQUOT), []int64{1, 4, 5}},
		"other failure": {failWith(syscall.EIO), []int64{1, 2, 3, 4, 5}},
		"keep all":      {func(w *Worker) { refuseRoom(w); w.cfg.Keep = func() int { return 0 } }, []int64{1, 2, 3, 4, 5}},
		"mismatch": {func(w *Worker) {
			refuseRoom(w)
			w.cfg.Board.Update(func(s *announce.Status) { s.Mismatch = true })
		}, []int64{1, 2, 3, 4, 5}},
		"lost data directory": {func(w *Worker) {
			refuseRoom(w)
			w.cfg.Revision = func() int64 { return 1 }
		}, []int64{1, 2, 3, 4, 5}},
	} {
		t.Run(name, func(t *testing.T) {
			w := withBackups(t)
			tc.spoil(w)
			for range 3 {
				stepWhenDue(t, w)
				expectRevisions(t, w, tc.left...)
			}
		})
	}
}

func TestVouchedBackupOnDiskIsKeptUntilItsSuccessorIsRecorded(t *testing.T) {
	w := withBackups(t)
	check(t, w.resume())
	files, err := w.dir.list()
	check(t, err)
	w.core.vouched = files[1].name() // as if the volume had been too full to record it
	refuseRoom(w)
	stepWhenDue(t, w)
	expectRevisions(t, w, 1, 2, 4, 5)
	if name, err := w.dir.readVouched(); err != nil || name != files[1].name() {
		t.Errorf("the directory vouches for %q: %v", name, err)
	}
	stepWhenDue(t, w)
	expectRevisions(t, w, 2, 4, 5)
}
