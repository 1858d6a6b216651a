package backup

import (
	"errors"
	"io/fs"
	"math"
	"os"
	"time"

	"go.uber.org/zap"

	"sluice/internal/condition"
	"sluice/runtime/workers/announce"
)

// lookInterval is how often the worker checks that its last backup still exists.
const lookInterval = 5 * time.Second

// announce publishes the time of the last backup.
func (w *Worker) announce(last file) {
	w.latest = last.name()
	w.cfg.Board.Update(func(s *announce.Status) { s.LastBackup = last.taken })
}

// announceNewest is announce for the newest of files, of which there may be none.
func (w *Worker) announceNewest(files []file) {
	last, found := newest(files, time.Now(), math.MaxInt64)
	if w.announce(last); !found {
		w.latest = ""
	}
}

// lookForLatest notices that someone has deleted the last backup. The next one is not brought forward: a job that moves
// each backup away would otherwise cause one after another.
func (w *Worker) lookForLatest(now time.Time) {
	if w.latest == "" || now.Sub(w.lookedAt) < lookInterval {
		return
	}
	w.lookedAt = now
	path := w.dir.join(w.latest)
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return
	}
	w.env.Log.Warn("the last backup has been deleted or moved", zap.String("path", path))
	w.deleted.Store(true)
	files, _ := w.dir.list() // the directory may be gone too
	w.announceNewest(files)
}

// deletion reports a deleted backup until the next one is saved.
func (w *Worker) deletion() []condition.Condition {
	if !w.deleted.Load() {
		return nil
	}
	left := "It has none left"
	if !w.cfg.Board.Local().LastBackup.IsZero() {
		left = "It has only older ones"
	}
	return condition.If(true, condition.Backup.Warn(
		"The last backup of {member} has been deleted or moved. %s, until the next one is due.", left))
}
