// Package dbcheck checks a database, a snapshot file or a write-ahead log without changing it.
//
// The database check runs in the calling process, because it never calls bbolt, which can crash on a damaged file. It
// terminates on any input: a first pass checks every offset and page number before using it, refuses a page that is
// referenced twice, and limits the depth of the tree. A second pass decodes the records of that tree. A memory fault
// in the file's mapping is reported as damage.
//
// The check keeps one bit per page, the leases, users, roles and members, and a fixed-size entry for each key changed
// since the last compaction.
package dbcheck

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"

	"go.uber.org/zap"

	"sluice/internal/changed"
	"sluice/internal/progress"
	"sluice/stages/apply/backend"
)

// Errors that callers tell apart with errors.Is. Only ErrDamaged means damage. A missing or unreadable file gives the
// error of the operating system.
var (
	ErrDamaged   = errors.New("file is damaged")
	ErrLocked    = errors.New("in use by a running member")
	ErrNoTrailer = errors.New("the file does not end with a SHA-256 checksum")
)

// DamageError names a damaged file and the first damage found in it.
type DamageError struct {
	Path string
	Err  error
}

func (e *DamageError) Error() string { return fmt.Sprintf("%s is damaged: %v", e.Path, e.Err) }

// Unwrap returns ErrDamaged and the cause.
func (e *DamageError) Unwrap() []error { return []error{ErrDamaged, e.Err} }

// Options configures Check.
type Options struct {
	Trailer Trailer
	// AllowChanged reports a mismatch with the stored sum of checksums in Facts.SumDiffers, and not as damage.
	AllowChanged bool
	// Progress, if not nil, is called about once per MiB read. done never decreases, and reaches total on success.
	Progress func(done, total int64)
	// Log, if not nil, receives the progress of a long check.
	Log *zap.Logger
	// Read, if not nil, is called with the contents of a sound file. Its error counts as damage.
	Read func(backend.Reader) error
}

// Check verifies the database or snapshot file at path and returns its facts. It holds a shared lock on the file, so
// a member that starts meanwhile waits.
func Check(ctx context.Context, path string, o Options) (Facts, error) {
	facts, err := check(ctx, path, o)
	if damage, ok := errors.AsType[*backend.DamageError](err); ok {
		return Facts{}, &DamageError{Path: path, Err: damage.Err}
	}
	if err != nil {
		return Facts{}, fmt.Errorf("check %s: %w", path, err)
	}
	return facts, nil
}

func check(ctx context.Context, path string, o Options) (facts Facts, err error) {
	f, size, err := openShared(path)
	if err != nil {
		return facts, err
	}
	defer func() { _ = f.Close() }() // nothing was written
	if size == 0 {
		return facts, &backend.DamageError{Err: errors.New("file is empty")}
	}
	if packing := PackingOf(f); packing != Plain {
		if o.Trailer == IgnoreTrailer { // as a member's database, it is unusable
			return facts, &backend.DamageError{Err: PackedError{packing}}
		}
		return facts, PackedError{packing}
	}
	hashed := o.Trailer != IgnoreTrailer && hasTrailer(size)
	meter := readMeter{report: o.Progress, total: 2 * size} // pages, then records
	if hashed {
		meter.total += size
	}
	meter.step = progress.Begin(o.Log, "checking a copy of the database", meter.total, progress.Bytes)
	defer meter.step.End()
	if hashed {
		if err := verifyTrailer(ctx, f, size, meter.add); err != nil {
			return facts, err
		}
	}
	err = backend.ReadFile(ctx, f, meter.add, func(r backend.Reader, info backend.FileInfo) (err error) {
		switch facts, err = readFacts(ctx, r, info); {
		case facts.SumDiffers && !o.AllowChanged:
			return changed.ErrSum
		case err == nil && o.Read != nil:
			return o.Read(r)
		}
		return err
	})
	switch {
	case errors.Is(err, backend.ErrNewerVersion):
		return facts, fmt.Errorf("storage %w: a newer release wrote the file", err)
	case err != nil:
		return facts, err
	case o.Trailer == RequireTrailer && !hashed:
		return facts, ErrNoTrailer
	}
	facts.Bytes, facts.HasTrailer = size, hasTrailer(size)
	if facts.HasTrailer {
		facts.Bytes -= trailerBytes
	}
	meter.finish()
	return facts, nil
}

// openShared opens a regular file for reading and takes the shared form of bbolt's lock.
func openShared(path string) (_ *os.File, size int64, err error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // opening a named pipe would block
	if err != nil {
		return nil, 0, errors.Unwrap(err) // Check adds the path
	}
	defer func() {
		if err != nil {
			_ = f.Close()
		}
	}()
	// Other errors mean a file system without locks, which can hold a backup but not a running member.
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB); errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, 0, ErrLocked
	}
	info, err := f.Stat()
	if err != nil {
		return nil, 0, err
	}
	if !info.Mode().IsRegular() {
		return nil, 0, errors.New("not a regular file")
	}
	return f, info.Size(), nil
}

const progressStepBytes = 1 << 20

// readMeter counts bytes read. total is an estimate, because free pages are skipped and a few pages are read again.
type readMeter struct {
	step                  *progress.Step
	report                func(done, total int64)
	done, reported, total int64
}

func (p *readMeter) add(bytes int) {
	p.done = min(p.done+int64(bytes), p.total-1)
	p.step.Set(p.done)
	if p.report != nil && p.done-p.reported >= progressStepBytes {
		p.reported = p.done
		p.report(p.done, p.total)
	}
}

func (p *readMeter) finish() {
	if p.report != nil {
		p.report(p.total, p.total)
	}
}
