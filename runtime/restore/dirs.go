package restore

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"sluice/runtime/dbcheck"
	"sluice/stages/persist/snap"
	"sluice/stages/persist/wal"
)

// dirs are the absolute paths of a member's directories.
type dirs struct{ data, member, snap, wal string }

func newDirs(dataDir, walDir string) (d dirs, err error) {
	if d.data, err = filepath.Abs(dataDir); err != nil {
		return d, err
	}
	d.member = filepath.Join(d.data, "member")
	d.snap = filepath.Join(d.member, "snap")
	d.wal, err = filepath.Abs(cmp.Or(walDir, d.defaultWAL()))
	return d, err
}

func (d dirs) defaultWAL() string { return filepath.Join(d.member, "wal") }
func (d dirs) standardWAL() bool  { return d.wal == d.defaultWAL() }
func (d dirs) database() string   { return filepath.Join(d.snap, databaseName) }

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// CheckFinished returns an error if a restore into dataDir is running or was killed. A member that started there would
// create an empty cluster.
func CheckFinished(dataDir string) error {
	d, err := newDirs(dataDir, "")
	if err != nil {
		return err
	}
	if staging := d.unfinished(); staging != "" {
		return fmt.Errorf("a restore into %s has not finished: run sluice restore again, or delete %s to give it up",
			dataDir, staging)
	}
	return nil
}

// unfinished returns the staging directory of a restore that has not moved its database into place, or "".
func (d dirs) unfinished() string {
	for _, dir := range []string{d.data, d.snap} {
		if staging := filepath.Join(dir, stagingName); exists(staging) && !exists(d.database()) {
			return staging
		}
	}
	return ""
}

// clear deletes what a killed restore has left. It deletes nothing if the directories hold anything else.
// backup is nil for a restore from an archive.
func (d dirs) clear(backup *os.File) error {
	leftovers, err := d.movedFiles()
	if err != nil {
		return err
	}
	leftovers = append(leftovers,
		filepath.Join(d.wal, walStagingName), filepath.Join(d.snap, stagingName), filepath.Join(d.data, stagingName))
	var source fs.FileInfo
	if backup != nil {
		if source, err = backup.Stat(); err != nil {
			return err
		}
	}
	expected := append([]string{d.member, d.snap, d.wal, d.defaultWAL()}, leftovers...)
	for _, dir := range []string{d.snap, d.wal, d.defaultWAL(), d.member, d.data} {
		entries, err := os.ReadDir(dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		for _, e := range entries {
			path := filepath.Join(dir, e.Name())
			if slices.Contains(expected, path) || e.Name() == "lost+found" || dir == d.data && mayStay(e, source) {
				continue
			}
			return fmt.Errorf("%s is not empty: it holds %s; a restore never overwrites data, "+
				"so move that aside or choose another directory", dir, e.Name())
		}
	}
	for _, path := range leftovers {
		if err := os.RemoveAll(path); err != nil {
			return err
		}
	}
	return nil
}

// mayStay reports whether an entry of the data directory can stay beside the member. On a mount point, that is where
// the backup and the old member directory often are. Any other file suggests a mistyped path.
func mayStay(e fs.DirEntry, backup fs.FileInfo) bool {
	info, err := e.Info()
	return !e.Type().IsRegular() || err == nil && os.SameFile(info, backup)
}

// movedFiles returns the files that a killed restore had already moved into place. It recognizes them by their
// contents, because the log directory may not be the one that that restore was given.
func (d dirs) movedFiles() (paths []string, err error) {
	if d.unfinished() == "" {
		return nil, nil
	}
	log, err := dbcheck.CheckLog(d.wal, wal.Snapshot{})
	if err != nil {
		return nil, err
	}
	unused := log.State == dbcheck.LogSound && log.HardState.Term == foundingTerm &&
		log.Snapshot.Term == foundingTerm && log.LastIndex == log.Snapshot.Index
	if unused {
		const firstSegment = "0000000000000000-0000000000000000.wal"
		paths = []string{
			filepath.Join(d.snap, snap.Name(foundingTerm, log.Snapshot.Index)), filepath.Join(d.wal, firstSegment),
		}
	}
	return paths, nil
}
