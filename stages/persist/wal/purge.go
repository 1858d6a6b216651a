package wal

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"go.uber.org/zap"
)

// numbered matches the name of a segment or snapshot file without its suffix.
var numbered = regexp.MustCompile(`^[0-9a-f]{16}(-[0-9a-f]{16})?$`)

// Purge removes released segments, the oldest first, until keep segments are left; 0 keeps all. Any goroutine
// may call it.
func (w *WAL) Purge(keep uint) error {
	_, err := Purge(w.disk, w.dir, suffixSegment, keep, true, w.log)
	return err
}

// PurgeSlowly is Purge that calls pause between two segments, with the number that is left to remove at most. It stops if
// pause returns false. Freeing many files at once can hold up the log's syncs for a second.
func (w *WAL) PurgeSlowly(keep uint, pause func(left int) bool) error {
	_, err := purge(w.disk, w.dir, suffixSegment, keep, true, w.log, pause)
	return err
}

// Purge removes the oldest numbered files of dir that end in suffix until keep are left, and returns their
// paths. keep 0 keeps all. With locked, a file is only removed when nobody holds its lock, and the first one
// that is held ends the pass: everything from there on is in use. Names order by age in all our directories.
//
// Rule: contract/disk-and-peer.md 1.4.
func Purge(disk FS, dir, suffix string, keep uint, locked bool, log *zap.Logger) ([]string, error) {
	return purge(disk, dir, suffix, keep, locked, log, func(int) bool { return true })
}

func purge(
	disk FS, dir, suffix string, keep uint, locked bool, log *zap.Logger, pause func(left int) bool,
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
	var removed []string
	for ; uint(len(files)) > keep; files = files[1:] {
		if len(removed) > 0 && !pause(len(files)-int(keep)) {
			break
		}
		err := purgeOne(disk, files[0], locked)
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

// purgeOne removes a file. The lock is held until it is gone, so that nobody opens the log from it meanwhile.
func purgeOne(disk FS, path string, locked bool) error {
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
	}
	err := disk.Remove(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
