package backup

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"sluice/internal/event"
	"sluice/internal/meter"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/worker"
)

// pollInterval is how often the worker reads the member's status. It equals the shortest backup interval.
const pollInterval = 100 * time.Millisecond

// lastingFailures is the number of failed attempts in a row from which the error is announced.
const lastingFailures = 3

// Config connects a Worker to its member.
type Config struct {
	Dir      string
	Interval time.Duration
	Keep     func() int // how many backups to keep; 0 keeps all
	Ledger   string     // the file that lists the data directory's backups; if empty, the member ID alone decides

	Board    *announce.Board
	Ready    <-chan struct{} // closed once the member has joined its cluster
	Failures prometheus.Counter

	Barrier   func(context.Context) error // returns once the member has applied everything committed before the call
	Snapshot  func(context.Context) (size int64, database io.ReadCloser, err error)
	Draining  func() bool             // writes are waiting for snapshots to be closed
	Corrupt   func() bool             // a CORRUPT alarm is active
	CheckRoom func(bytes int64) error // refuses further bytes in Dir that would endanger the member
	Revision  func() int64            // of the store; if it is nil, no backup counts as ahead of the store

	Removed      func(member uint64) bool // the backups of such members count towards Keep; may be nil
	SharesVolume func() bool              // Dir is on the data volume, so copies are paced; may be nil
}

// NewFailures registers the counter for Config.Failures.
func NewFailures(registry prometheus.Registerer) prometheus.Counter {
	return meter.Counter(registry, "sluice_backup_failures_total",
		"Failed attempts to take a backup or to prune old backups.")
}

// Worker takes the backups of one member. A failure is logged, counted and retried; it never stops the member.
type Worker struct {
	env worker.Env
	cfg Config
	dir directory

	// Owned by Run.
	core     *core
	resumed  bool // the state of the previous run has been read
	failures int  // attempts since the last backup
	skipping bool // a due backup is waiting for the fence to lift

	latest   string      // the name of the last backup, until it is found to be missing
	lookedAt time.Time   // for that file
	deleted  atomic.Bool // it was deleted, and none has been taken since; the probe reads it

	inheritedMismatch bool // the previous run ended during a mismatch
	recordedMismatch  bool // as last written to the directory
	mismatchUnsaved   bool // that write failed
}

// New returns a Worker. It does not touch the backup directory.
func New(env worker.Env, cfg Config) *Worker {
	w := &Worker{
		env: env, cfg: cfg, dir: directory{path: filepath.Clean(cfg.Dir), member: env.ID},
		core: newCore(time.Now(), cfg.Interval, cfg.Keep()),
	}
	if cfg.Ledger != "" {
		w.dir.own = &ledger{path: cfg.Ledger}
		if err := w.dir.own.load(); err != nil {
			env.Log.Warn("cannot read the list of this member's backups; the earlier ones will not be pruned",
				zap.String("path", cfg.Ledger), zap.Error(err))
		}
	}
	return w
}

// Run takes backups until the member stops.
func (w *Worker) Run(ctx context.Context) error {
	if err := w.resume(); err != nil && !errors.Is(err, fs.ErrNotExist) {
		w.env.Log.Warn("cannot read the backup directory", zap.String("path", w.dir.path), zap.Error(err))
	}
	w.env.Conditions.Probe("backup-deleted", w.deletion)
	if err := worker.Await(ctx, w.env, w.cfg.Ready); err != nil {
		return err
	}
	work, cancel := worker.UntilStop(ctx, w.env)
	defer cancel()
	return worker.Every(ctx, w.env, pollInterval, func(context.Context) error {
		w.step(work)
		return nil
	})
}

// resume reads the schedule, the vouched backup and any unresolved mismatch of the previous run.
func (w *Worker) resume() error {
	files, err := w.dir.list()
	if err != nil {
		return err
	}
	vouched, err := w.dir.readVouched()
	if err != nil {
		return err
	}
	if w.inheritedMismatch, err = w.dir.readMismatch(); err != nil {
		return err
	}
	w.recordedMismatch = w.inheritedMismatch
	w.core.resume(time.Now(), files, vouched)
	w.announceNewest(files)
	w.resumed = true
	return w.dir.removeTemporary()
}

func (w *Worker) step(ctx context.Context) {
	w.observe()
	began := time.Now()
	w.lookForLatest(began)
	if !w.core.isDue(began) {
		return
	}
	if w.core.health.fenced {
		if !w.skipping {
			w.env.Log.Warn("postponing backups while this member is fenced")
		}
		w.skipping = true
		return
	}
	w.skipping = false
	saved, size, err := w.take(ctx)
	if err != nil {
		if ctx.Err() != nil {
			return
		}
		if lacksSpace(err) && w.resumed {
			w.makeRoom()
		}
		w.fail("backup failed", err, zap.Duration("retry-in", w.core.failed(time.Now())))
		w.failures++
		if w.failures >= lastingFailures {
			w.cfg.Board.Update(func(s *announce.Status) { s.BackupError = err.Error() })
		}
		return
	}
	w.failures = 0
	w.cfg.Board.Update(func(s *announce.Status) { s.BackupError = "" })
	w.core.succeeded(began, time.Now())
	w.announce(saved)
	w.deleted.Store(false)
	w.env.Log.Info("saved a scheduled backup", zap.String("path", w.dir.join(saved.name())),
		zap.Int64("revision", saved.revision), zap.Int64("bytes", size), zap.Duration("took", time.Since(began)),
		event.Field(event.Job, "{member} saved a backup in %v.", time.Since(began).Round(time.Millisecond)))
	w.prune(saved)
}

// makeRoom prunes without a new backup, which may not fit until older ones are deleted.
func (w *Worker) makeRoom() {
	revision := int64(math.MaxInt64)
	if w.cfg.Revision != nil {
		revision = w.cfg.Revision()
	}
	files, _ := w.dir.list() // prune lists them again, and reports an error
	if latest, ok := newest(files, time.Now(), revision); ok {
		w.prune(latest)
	}
}

func (w *Worker) fail(message string, err error, fields ...zap.Field) {
	w.cfg.Failures.Inc()
	w.env.Log.Warn(message, append(fields, zap.String("path", w.dir.path), zap.Error(err))...)
}

func (w *Worker) health() health {
	s := w.cfg.Board.Local()
	// The scrubber forgets a mismatch at a restart, and finds it again only in its next pass.
	unchecked := w.inheritedMismatch && s.ScrubInterval > 0 && s.CleanPassBegan.IsZero()
	return health{
		fenced: s.Fenced || s.Repairing, mismatch: s.Mismatch || unchecked || w.cfg.Corrupt(),
		passBegan: s.PassBegan, cleanPassBegan: s.CleanPassBegan,
	}
}

// observe passes the member's health to the core, and records what pruning must remember across a restart.
func (w *Worker) observe() {
	passed := w.core.observe(time.Now(), w.health())
	if !w.resumed {
		return
	}
	if w.core.health.mismatch != w.recordedMismatch {
		w.recordMismatch()
	}
	if !passed {
		return
	}
	files, err := w.dir.list()
	if err == nil && w.core.vouch(files) {
		w.env.Log.Info("a clean scrub pass followed this backup", zap.String("path", w.dir.join(w.core.vouched)))
		err = w.recordVouched()
	}
	if err != nil {
		w.fail("cannot record the backup that a clean scrub pass followed", err)
	}
}

func (w *Worker) recordMismatch() {
	w.recordedMismatch = w.core.health.mismatch
	err := w.dir.writeMismatch(w.recordedMismatch)
	w.mismatchUnsaved = err != nil
	if err != nil {
		w.fail("cannot record whether a mismatch is unresolved", err)
	}
}

func (w *Worker) recordVouched() error {
	if w.core.vouched == w.core.recorded {
		return nil
	}
	err := w.dir.writeVouched(w.core.vouched)
	if err == nil {
		w.core.recorded = w.core.vouched
	}
	return err
}

// prune deletes the expired backups, then repeats the writes that a full volume may have prevented.
func (w *Worker) prune(latest file) {
	w.observe()
	if err := errors.Join(w.deleteExpired(latest), w.recordVouched()); err != nil {
		w.fail("cannot prune old backups", err)
	}
	if w.mismatchUnsaved {
		w.recordMismatch()
	}
}

func (w *Worker) deleteExpired(latest file) error {
	w.core.keep = w.cfg.Keep()
	if w.core.health.mismatch && w.core.keep > 0 {
		w.env.Log.Warn("keeping all backups until the mismatch between members is resolved")
	}
	files, err := w.dir.list()
	if err != nil {
		return err
	}
	for _, f := range w.core.expired(append(w.inherited(files), files...), latest) {
		path := w.dir.join(f.name())
		if failure := os.Remove(path); failure == nil {
			w.env.Log.Info("deleted an old backup", zap.String("path", path), zap.Int("backup-keep", w.core.keep))
			w.core.retry = 0 // the next attempt may fit
		} else if !errors.Is(failure, fs.ErrNotExist) {
			err = errors.Join(err, failure)
		}
	}
	return err
}
