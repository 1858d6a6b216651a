package audit

import (
	"cmp"
	"errors"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"
	"gopkg.in/natefinch/lumberjack.v2"

	"sluice/server/config"
	"sluice/server/logging/logwriter"
)

const (
	// truncationPoll is how often a recently written file is checked for truncation.
	truncationPoll   = time.Second
	megabytesDefault = 100 // lumberjack's
	// atomicBytesMax is PIPE_BUF on Linux. Other writers of a pipe cannot split a write of this size.
	atomicBytesMax = 4096
)

var standardStreams = map[string]uintptr{"stdout": 1, "/dev/stdout": 1, "stderr": 2, "/dev/stderr": 2}

// isStandardStream reports whether the value of --audit-log means standard output or standard error.
func isStandardStream(path string) bool { return standardStreams[path] != 0 }

// file appends to whichever file its path names at the time, and rotates it by size.
type file struct {
	path    string
	rotator *lumberjack.Logger // only renames and prunes, because it opens files without O_APPEND
	log     *zap.Logger
	lose    func(lines uint64, cause error) // set before the first write
	problem atomic.Pointer[error]           // of the last write or rotation; written under mu

	mu     sync.Mutex // guards the fields below: the log's writer and the poll
	out    *os.File   // nil after a failure to open
	opened os.FileInfo
	recent recentWrites
	poll   *time.Timer
}

// openFile fails unless the path can be written, or is a pipe whose reader may still come.
func openFile(path string, r config.Rotation, log *zap.Logger) (*file, error) {
	f := &file{path: path, log: log, rotator: &lumberjack.Logger{
		Filename: path, MaxSize: cmp.Or(r.MaxSize, megabytesDefault), MaxAge: r.MaxAge, MaxBackups: r.MaxBackups,
		LocalTime: r.LocalTime, Compress: r.Compress,
	}}
	if isStandardStream(path) { // a broken pipe would end the process if it had descriptor 1 or 2
		fd, err := unix.FcntlInt(standardStreams[path], unix.F_DUPFD_CLOEXEC, 3)
		f.out = os.NewFile(uintptr(fd), path)
		return f, err
	}
	err := f.follow()
	if info, bad := os.Stat(path); bad == nil && info.Mode()&os.ModeNamedPipe != 0 && errors.Is(err, syscall.ENXIO) {
		f.report(err)
		return f, nil
	}
	if info, bad := os.Lstat(path); err == nil && bad == nil && info.Mode().IsRegular() {
		_, _ = f.rotator.Write(nil) // prunes old files; a failure recurs at the next rotation
		_ = f.rotator.Close()
	}
	return f, err
}

func (f *file) report(err error) {
	if err == nil {
		f.problem.Store(nil)
	} else if f.problem.Swap(&err) == nil {
		f.log.Warn("cannot write or rotate the audit log", zap.String("path", f.path), zap.Error(err))
	}
}

// moved reports whether the path no longer names the open file.
func (f *file) moved() bool {
	return f.opened != nil && logwriter.Moved(f.path, f.opened)
}

// follow opens the file that the path names, unless it is open.
func (f *file) follow() (err error) {
	if f.moved() {
		_ = f.closeFile() // its writes have reported their errors
		time.Sleep(logwriter.ReopenPause)
	}
	if f.out != nil {
		return nil
	}
	// Without O_NONBLOCK, opening a pipe would wait for its reader.
	if f.out, err = os.OpenFile(f.path, os.O_WRONLY|os.O_APPEND|os.O_CREATE|syscall.O_NONBLOCK, 0o600); err != nil {
		return err
	}
	f.recent = recentWrites{since: time.Now()}
	f.opened, err = f.out.Stat()
	return err
}

// rotate starts a new file if a batch would not fit. It never renames a device, pipe or link.
func (f *file) rotate(batchBytes int) error {
	info, err := os.Lstat(f.path)
	if err != nil || f.opened == nil || !info.Mode().IsRegular() || info.Size() == 0 ||
		info.Size()+int64(batchBytes) <= int64(f.rotator.MaxSize)<<20 {
		return nil
	}
	if err := errors.Join(f.rotator.Rotate(), f.rotator.Close()); err != nil {
		return err
	}
	return f.closeFile()
}

// Write keeps appending to a file that cannot be rotated.
func (f *file) Write(lines []byte) (n int, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	errRotate := f.rotate(len(lines))
	if n, err = f.append(lines); err == nil && f.moved() { // the old file may have been compressed before the write
		n, err = f.append(lines)
	}
	f.report(cmp.Or(err, errRotate))
	return n, err
}

func (f *file) append(lines []byte) (int, error) {
	if err := f.follow(); err != nil {
		return 0, err
	}
	if f.opened == nil || !f.opened.Mode().IsRegular() {
		return logwriter.WriteInPieces(f.out, lines, atomicBytesMax)
	}
	n, err := f.out.Write(lines)
	if n == 0 {
		return n, err
	}
	if end, err := f.out.Seek(0, io.SeekCurrent); err == nil {
		f.lose(f.recent.lostAt(end-int64(n), f.path), errTruncated)
		f.recent.add(lines[:n], end)
		if f.poll == nil {
			f.poll = time.AfterFunc(truncationPoll, f.pollSize)
		}
	}
	return n, err
}

func (f *file) pollSize() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.checkSize()
	f.poll = nil
	if f.recent.expire() {
		f.poll = time.AfterFunc(truncationPoll, f.pollSize)
	}
}

func (f *file) checkSize() {
	if info, err := f.out.Stat(); err == nil {
		f.lose(f.recent.lostAt(info.Size(), f.path), errTruncated)
	}
}

func (f *file) closeFile() (err error) {
	if f.out != nil {
		f.checkSize()
		err = f.out.Close()
	}
	f.out, f.opened, f.recent = nil, nil, recentWrites{}
	return err
}

// Close closes the file. A pending poll then does nothing.
func (f *file) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.closeFile()
}
