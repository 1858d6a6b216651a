package wal

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.uber.org/zap"

	"sluice/internal/reclaim"
)

// numbered matches the name of a segment or snapshot file without its suffix.
var numbered = regexp.MustCompile(`^[0-9a-f]{16}(-[0-9a-f]{16})?$`)

// Purge removes released segments, the oldest first, until keep segments are left; 0 keeps all. Any goroutine
// may call it.
func (w *WAL) Purge(keep uint) error {
	_, err := Purge(w.disk, w.dir, suffixSegment, keep, true, w.log)
	return err
}

// PurgeInSteps is like Purge, but frees each segment in steps, so that the log's syncs do not wait. permit gets the
// most segments that are left to remove, and returns the bytes of the next step, or 0 to stop. The entries from first
// on stay readable, unless it is 0.
func (w *WAL) PurgeInSteps(keep uint, first uint64, permit func(left int) (bytes int64)) error {
	_, err := purge(w.disk, w.dir, suffixSegment, keep, first, true, w.log, permit)
	return err
}

// Purge removes the oldest numbered files of dir that end in suffix until keep are left, and returns their
// paths. keep 0 keeps all. With locked, a file is only removed when nobody holds its lock, and the first one
// that is held ends the pass: everything from there on is in use. Names order by age in all our directories.
//
// Rule: contract/disk-and-peer.md 1.4.
func Purge(disk FS, dir, suffix string, keep uint, locked bool, log *zap.Logger) ([]string, error) {
	return purge(disk, dir, suffix, keep, 0, locked, log, nil)
}

func purge(
	disk FS, dir, suffix string, keep uint, first uint64, locked bool, log *zap.Logger, permit func(left int) int64,
) ([]string, error) {
	if keep == 0 {
		return nil, nil
	}
	names, err := disk.List(dir)
	if err != nil {
		return nil, err
	}
	var files []string
	for _, name := range names {
		if stem, ok := strings.CutSuffix(name, suffix); ok && numbered.MatchString(stem) {
			files = append(files, filepath.Join(dir, name))
		}
	}
	if first != 0 {
		keep = max(keep, segmentsFrom(files, first))
	}
	var removed []string
	for ; uint(len(files)) > keep; files = files[1:] {
		var step func() int64
		if permit != nil {
			step = func() int64 { return permit(len(files) - int(keep)) }
			if len(removed) > 0 && step() == 0 {
				break
			}
		}
		err := purgeOne(disk, files[0], locked, step)
		if errors.Is(err, ErrLocked) {
			return removed, nil
		}
		if err != nil {
			return removed, err
		}
		log.Info("purged", zap.String("path", files[0]))
		removed = append(removed, files[0])
	}
	return removed, nil
}

// segmentsFrom returns how many of the newest segments a Reader needs for the entries from first on.
func segmentsFrom(paths []string, first uint64) (n uint) {
	for _, path := range slices.Backward(paths) {
		n++
		if _, index, ok := parseSegment(filepath.Base(path)); ok && index <= first {
			break
		}
	}
	return n
}

// purgeOne removes a file. The lock is held until it is gone, so that nobody opens the log from it meanwhile.
// With permit, a locked file is freed gradually.
func purgeOne(disk FS, path string, locked bool, permit func() int64) error {
	if locked {
		f, err := disk.Open(path, os.O_RDWR, fileMode)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		defer f.Close()
		if err := f.Lock(); err != nil {
			return err
		}
		if file, ok := f.(diskFile); ok && permit != nil {
			defer reclaim.Shrink(file.File, permit) // it does nothing if the removal fails
		}
	}
	err := disk.Remove(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
