package backup

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"time"
)

// timeLayout has a fixed width, so that names sort by time.
const timeLayout = "20060102T150405.000Z"

var namePattern = regexp.MustCompile(`^sluice-([0-9T.]+Z)-([0-9a-f]+)-rev([0-9]+)\.db$`)

// file identifies a backup.
type file struct {
	taken    time.Time // UTC, in whole milliseconds
	member   uint64
	revision int64
}

func newFile(taken time.Time, member uint64, revision int64) file {
	return file{taken.UTC().Truncate(time.Millisecond), member, revision}
}

func (f file) name() string {
	return fmt.Sprintf("sluice-%s-%x-rev%d.db", f.taken.Format(timeLayout), f.member, f.revision)
}

// before reports whether the backup was certainly taken before t.
func (f file) before(t time.Time) bool { return !f.taken.Add(time.Millisecond).After(t) }

// TakenAt returns the time in the name of a backup, or the zero time for another file.
func TakenAt(path string) time.Time {
	if f, ok := parseName(filepath.Base(path)); ok {
		return f.taken
	}
	return time.Time{}
}

// parseName accepts only the exact names that file.name returns.
func parseName(name string) (f file, ok bool) {
	parts := namePattern.FindStringSubmatch(name)
	if parts == nil {
		return file{}, false
	}
	// After an error, the name does not match below.
	f.taken, _ = time.Parse(timeLayout, parts[1])
	f.member, _ = strconv.ParseUint(parts[2], 16, 64)
	f.revision, _ = strconv.ParseInt(parts[3], 10, 64)
	return f, f.name() == name
}
