package backend

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync/atomic"
	"syscall"
	"time"

	bolt "go.etcd.io/bbolt"
	"go.uber.org/zap"

	"sluice/internal/progress"
	"sluice/stages/apply/backend/internal/boltfile"
)

const (
	fileMode        = 0o600
	flockPatience   = 10 * time.Second // of a start before it says what it waits for
	mappingBytesMin = 10 << 30
	mappingBytesMax = math.MaxInt/4 + 1 // 512 MiB on 32-bit machines: the rest of their addresses is for others
	tempPattern     = "db.tmp.*"
)

// newPageBytes is the page size of new files: the kernel's, as in etcd. Only tests change it.
var newPageBytes = os.Getpagesize()

// file is one bbolt file: the database, or the copy that will replace it. It stays open, and locked, until
// the backend has left it and its last read transaction has ended.
type file struct {
	// Published by the writer after each commit.
	occupied atomic.Int64 // bytes that new data cannot use: the pages in use and those in pending
	pending  atomic.Int64 // bytes of freed pages that an open read transaction keeps from being reused

	db      *bolt.DB
	handle  *os.File // owned by db
	monitor *monitor // replaced only before the file has readers
	txID    uint64   // owned by the writer: of the last commit
	path    string   // where it was opened; the name may have changed since
	mapped  int64    // owned by the writer: at least this much is mapped
	log     *zap.Logger
	failed  atomic.Bool   // set by the writer: a panic left bbolt's locks held, so do not close
	holds   atomic.Int64  // one by its owner, one by each read transaction
	open    atomic.Int64  // read transactions
	drained chan struct{} // capacity 1: open may be 0 now
	closed  func()        // called after it is closed; nil unless it has been the database
	closer  chan<- *file  // who closes it, if ready; set by the writer before it leaves a file it has replaced

	preloaded *preloaded
}

// openFile opens or creates the bbolt file at path, waiting for its lock as long as it takes. A file that
// is not a whole database is refused and left as it is.
func openFile(cfg *Config, path string) (*file, error) {
	for {
		f, err := openLocked(cfg, path, 0)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			if target, err := os.Readlink(path); err == nil {
				return nil, fmt.Errorf("database %s is a link to %s, which does not exist", path, target)
			}
			if err := createFile(cfg, path); err != nil {
				return nil, fmt.Errorf("create database %s: %w", path, err)
			}
		case errors.Is(err, errReplaced):
			// Its owner defragmented it while we waited for the lock: the name is another file now.
		case err != nil:
			return nil, fmt.Errorf("open database %s: %w", path, err)
		default:
			return f, nil
		}
	}
}

var (
	errReplaced = errors.New("file was replaced while waiting for its lock")
	errEmpty    = errors.New("file is empty (you can delete it if the log still starts at the first entry)")
)

// createFile makes an empty database in one step: one that exists is whole, whenever the process dies, and
// of two starts at once only one makes it, see nameIfAbsent.
func createFile(cfg *Config, path string) error {
	temp, err := tempFile(path)
	if err != nil {
		return err
	}
	defer os.Remove(temp)
	db, err := bolt.Open(temp, fileMode, cfg.boltOptions(0))
	if err != nil {
		return err
	}
	if err := db.Close(); err != nil {
		return err
	}
	err = nameIfAbsent(temp, path, os.Link)
	if errors.Is(err, fs.ErrExist) || errors.Is(err, fs.ErrNotExist) {
		return nil // another start was faster, and may have tidied our temporary file: open what it made
	}
	if err != nil {
		return err
	}
	return syncDir(filepath.Dir(path))
}

// tempFile makes an empty file beside path.
func tempFile(path string) (name string, err error) {
	f, err := os.CreateTemp(filepath.Dir(path), tempPattern)
	if err != nil {
		return "", err
	}
	return f.Name(), f.Close()
}

// openLocked opens the existing file at path. like is the size of the file it will replace, 0 if none.
//
// The lock is taken in the kernel's own queue and not by polling, and everything that can be checked without bbolt is
// checked under it, before bbolt maps the file: bbolt may walk all pages on a goroutine of its own, where damage would
// kill the process.
func openLocked(cfg *Config, path string, like int64) (f *file, err error) {
	h, err := os.OpenFile(path, os.O_RDWR, fileMode)
	if err != nil {
		return nil, err
	}
	pages := new(preloaded)
	defer func() {
		if f == nil {
			pages.release(0)
		}
	}()
	var walk walkOrder
	size, err := lockAndCheck(h, cfg.Logger, pages, &walk)
	if err != nil {
		return nil, errors.Join(err, h.Close())
	}
	options := cfg.boltOptions(max(size, like))
	db, err := openChecked(h, walk, *options, cfg.Logger)
	if err != nil {
		return nil, err
	}
	f = &file{
		db: db, handle: h, monitor: newMonitor(path), path: path, log: cfg.Logger, drained: make(chan struct{}, 1),
		preloaded: pages,
	}
	f.monitor.track(f, f.mapping(size))
	f.mapped = mappingBytes(max(size, int64(options.InitialMmapSize)))
	f.holds.Store(1)
	return f, nil
}

// openChecked hands h over to bbolt, and reads ahead of its walks. An error closes h.
func openChecked(h *os.File, walk walkOrder, options bolt.Options, log *zap.Logger) (db *bolt.DB, err error) {
	step := progress.Begin(log, "finding the database's free pages", walk.bytes(), progress.Bytes)
	defer step.End()
	defer walk.start(h, step)()
	defer func() {
		if p := recover(); p != nil { // bbolt's answer to a broken page
			db, err = nil, errors.Join(fmt.Errorf("bbolt: %v", p), h.Close())
		}
	}()
	options.OpenFile = func(string, int, os.FileMode) (*os.File, error) { return h, nil }
	return bolt.Open(h.Name(), fileMode, &options)
}

// lock waits for the lock of the file.
func lock(h *os.File, log *zap.Logger) error {
	start := time.Now()
	slow := time.AfterFunc(flockPatience, func() {
		log.Info("db file is flocked by another process, or taking too long",
			zap.String("path", h.Name()), zap.Duration("took", time.Since(start)))
	})
	defer slow.Stop()
	for {
		err := syscall.Flock(int(h.Fd()), syscall.LOCK_EX)
		if err == nil {
			return nil
		}
		if err != syscall.EINTR {
			return fmt.Errorf("lock: %w", err)
		}
	}
}

// lockAndCheck takes the lock of the file, and returns its size. It passes a whole database, and an empty file only if
// it is a temporary one, ours to fill. It loads pages if the file fits in the page cache, and otherwise fills walk.
func lockAndCheck(h *os.File, log *zap.Logger, pages *preloaded, walk *walkOrder) (size int64, err error) {
	if err := lock(h, log); err != nil {
		return 0, err
	}
	mine, err := h.Stat()
	if err != nil {
		return 0, err
	}
	named, err := os.Stat(h.Name())
	if err != nil || !os.SameFile(mine, named) {
		return 0, errReplaced
	}
	if mine.Size() == 0 {
		if temp, _ := filepath.Match(tempPattern, filepath.Base(h.Name())); temp {
			return 0, nil
		}
	}
	data := dataBytes(h, mine.Size())
	fits := fitsInCache(data)
	if fits {
		pages.load(h, data, log)
	} else {
		pages.loadFront(h, data, log)
	}
	step := progress.Begin(log, checkingPages, data, progress.Bytes)
	defer step.End()
	return mine.Size(), inspect(h, func(tree *boltfile.File) error {
		records, err := tree.Bucket([]byte(Key.String()))
		if err == nil && !fits && !tree.HasFreelist() { // verifyPages reports the error
			tree.ListNodes(records, walk.add)
		}
		return verifyPages(tree, step)
	})
}

// boltOptions returns the options of contract 4.5 for a file of size bytes.
func (cfg *Config) boltOptions(size int64) *bolt.Options {
	o := &bolt.Options{
		NoFreelistSync:  true,
		FreelistType:    bolt.FreelistMapType,
		InitialMmapSize: int(cfg.mappingBytes(size)),
		NoSync:          cfg.UnsafeNoFsync,
		NoGrowSync:      cfg.UnsafeNoFsync,
		PageSize:        newPageBytes,
	}
	if cfg.FreelistType == "array" {
		o.FreelistType = bolt.FreelistArrayType
	}
	return o
}

// mappingBytes is how much to map for a file of size bytes, so that it can grow for long without a remap.
func (cfg *Config) mappingBytes(size int64) int64 {
	if cfg.MappingBytes > 0 {
		return cfg.MappingBytes
	}
	quota := max(cfg.QuotaBytes, 0)
	return min(max(mappingBytesMin, quota+quota/10, 2*size), mappingBytesMax)
}

// mappingBytes is bbolt's rule for the size of a mapping that must hold n bytes: the next power of two from
// 32 KiB to 1 GiB, then whole GiB.
func mappingBytes(n int64) int64 {
	for size := int64(32 << 10); size <= 1<<30; size <<= 1 {
		if n <= size {
			return size
		}
	}
	return (n + 1<<30 - 1) >> 30 << 30
}

// begin opens a read transaction. Only the writer (or Open) calls it, between flushes: it would wait for a
// remap, and make the remap wait.
func (f *file) begin(index, term uint64) (t *txn, err error) {
	if err := f.checkNewest(checkBuckets); err != nil {
		return nil, err
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			f.failed.Store(true)
			t, err = nil, f.diagnose(p)
		}
	}()
	tx, err := f.db.Begin(false)
	if err != nil {
		return nil, fmt.Errorf("begin a read transaction: %w", err)
	}
	t = &txn{file: f, tx: tx, tree: f.tree(tx), data: f.mapping(tx.Size()), index: index, term: term}
	for i, name := range bucketNames {
		pages, err := t.tree.Bucket([]byte(name))
		if err != nil {
			return nil, errors.Join(f.monitor.report(err), tx.Rollback())
		}
		t.buckets[i] = fileBucket{pages, f.monitor}
	}
	t.pageBytes = f.db.Info().PageSize
	t.keyHeight = t.buckets[Key].pages.Height()
	f.holds.Add(1)
	f.open.Add(1)
	return t, nil
}

// ended takes back a read transaction.
func (f *file) ended() {
	if f.open.Add(-1) == 0 {
		select {
		case f.drained <- struct{}{}:
		default:
		}
	}
	f.leave()
}

// leave gives one hold back; the last one closes the file, or has it closed.
//
// To close a large file that has no name any more takes the kernel up to a second. The last hold on a file that
// was replaced is a view's, and whoever gives that back, apply or a reader, has better things to do.
func (f *file) leave() {
	if f.holds.Add(-1) != 0 || f.failed.Load() {
		return
	}
	select {
	case f.closer <- f:
	default: // nobody is there for it, or busy
		f.close()
	}
}

func (f *file) close() {
	f.monitor.untrack(f)
	f.preloaded.release(0)
	if err := f.db.Close(); err != nil {
		f.log.Warn("close of a database file", zap.String("path", f.path), zap.Error(err))
	}
	if f.closed != nil {
		f.closed()
	}
}

// pages returns the file's size as of the last commit, and the part of it that is not free. Pages that
// wait for older readers count as free: nothing but those readers needs them. It updates occupied and pending.
func (f *file) pages(tx *bolt.Tx) (total, inUse int64) {
	stats, page := f.db.Stats(), int64(f.db.Info().PageSize)
	total = tx.Size()
	occupied, pending := total-int64(stats.FreePageN)*page, int64(stats.PendingPageN)*page
	f.occupied.Store(occupied)
	f.pending.Store(pending)
	return total, occupied - pending
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// removeTemps deletes what interrupted defragmentations left beside path. Its lock must be held: the owner
// of a temporary file holds it.
func removeTemps(path string) error {
	entries, err := os.ReadDir(filepath.Dir(path))
	if err != nil {
		return err
	}
	for _, e := range entries {
		if !tempName.MatchString(e.Name()) {
			continue
		}
		if err := removeTemp(filepath.Join(filepath.Dir(path), e.Name())); err != nil {
			return fmt.Errorf("remove temporary file: %w", err)
		}
	}
	return nil
}
