// Package datadir names the files that Sluice adds to etcd's data directory, and reads and writes them.
//
// The table in table.go says what each file is for, what an unreadable one means, and whether an operator may copy or
// delete it. The manual's page is generated from it, and the operations suite fails on a file that has no row. A file's
// content belongs to the package that uses it. Names and formats are released, and do not change.
//
// None of these files may make etcd's own files unusable.
package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"sluice/internal/durable"
	"sluice/internal/durable/smallfile"
)

// The names of the files. The table has their directories.
const (
	AdminLink       = "admin.sock"
	AdminSocketPath = "admin-socket"
	Settings        = "sluice-settings.json"
	Incidents       = "incidents"
	ApplyRules      = ".touch"

	Fence         = "fence"
	Retired       = "retired"
	ChangedValues = "changed-values"
	BeforeRepair  = "db.before-repair"
	Lineage       = "lineage"
	Forced        = "forced"
	Notice        = "notice"
	Crashes       = "crashes"
	Ticket        = ".ticket"
	Timeline      = "archive"
	ArchiveState  = "archive.json"
	Backups       = "backups"

	Watermark = ".synced.tmp"

	Founding        = ".founding"
	Restoring       = ".restore.tmp"
	RestoringLog    = ".restore-wal.tmp" // differs because the log's directory may be the data directory
	WriteProbe      = ".sluice-probe"
	DatabaseBallast = "tmp.ballast"
	LogBallast      = ".ballast.tmp"
)

// Temporary returns the name under which a file is written before it takes its place. A crash can leave it behind.
func Temporary(name string) string {
	if name == Fence || name == ChangedValues {
		return name + ".new"
	}
	return name + ".tmp"
}

// Read returns the content of a file in dir. A missing file is not an error, but a dangling link is.
func Read(dir, name string) (content []byte, found bool, err error) {
	path := filepath.Join(dir, name)
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return nil, false, nil
	}
	content, err = smallfile.Data.Read(path)
	return content, true, err
}

// ReadJSON is Read for a file that holds a T.
func ReadJSON[T any](dir, name string, into *T) (found bool, err error) {
	content, found, err := Read(dir, name)
	if !found || err != nil {
		return found, err
	}
	if err := json.Unmarshal(content, into); err != nil {
		return true, fmt.Errorf("decode %s: %w", filepath.Join(dir, name), err)
	}
	return true, nil
}

// Write replaces a file in dir atomically and durably.
func Write(dir, name string, content []byte) error {
	return durable.WriteFile(filepath.Join(dir, name), filepath.Join(dir, Temporary(name)), content, 0o600)
}

// WriteJSON is Write for a value.
func WriteJSON[T any](dir, name string, value T) error {
	content, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return Write(dir, name, content)
}

// Remove durably removes a file from dir, if it is there.
func Remove(dir, name string) error {
	err := os.Remove(filepath.Join(dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return durable.SyncDir(dir)
}

// Same reports whether two paths name one directory, which need not exist.
func Same(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	if errA == nil && errB == nil {
		return os.SameFile(infoA, infoB)
	}
	a, errA = filepath.Abs(a)
	b, errB = filepath.Abs(b)
	return errA == nil && errB == nil && a == b
}
