package restore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"sluice/internal/datadir"
	"sluice/internal/durable"
	"sluice/stages/persist/wal"
)

const (
	stagingName    = datadir.Restoring
	walStagingName = datadir.RestoringLog
	databaseName   = "db"
	dirMode        = 0o700
)

// target is the directories of the member being restored.
//
// A missing member directory is staged as a whole and renamed. One that exists may be a link or a mount point, as may
// the directories in it, so each of them gets its own staging directory and the files are moved one by one. The same
// goes for a separate log directory. The database always moves last: neither Sluice nor etcd starts from a log whose
// snapshot has no database.
type target struct {
	dirs

	lock                  *os.File // the data directory
	stagedMember          string   // empty if the member directory exists
	stagedSnap, stagedWAL string
	staging               []string // directories to delete with their contents
	created               []string // directories and moved files to delete after a failure, in order of creation
	committed             bool
}

func newTarget(dataDir, walDir string) (*target, error) {
	if dataDir == "" {
		return nil, errors.New("no data directory was given")
	}
	d, err := newDirs(dataDir, walDir)
	return &target{dirs: d}, err
}

func (t *target) stagedDatabase() string { return filepath.Join(t.stagedSnap, databaseName) }

// open locks the data directory, checks that it holds no data, and creates the staging directories.
func (t *target) open(backup *os.File) (err error) {
	if err := t.makeDir(t.data); err != nil {
		return err
	}
	if t.lock, err = os.Open(t.data); err != nil {
		return err
	}
	if isLocked(t.lock, syscall.LOCK_EX) {
		t.created = nil // the other restore is using them
		return fmt.Errorf("another restore into %s is running", t.data)
	}
	if err := t.clear(backup); err != nil {
		return err
	}
	if !t.standardWAL() {
		if err := t.makeDir(t.wal); err != nil { // first, because it may be inside the member directory
			return err
		}
	}
	if exists(t.member) {
		t.stagedSnap, err = t.stage(t.snap, stagingName)
	} else if t.stagedMember, err = t.stage(t.data, stagingName); err == nil {
		t.stagedSnap = filepath.Join(t.stagedMember, filepath.Base(t.snap))
		err = os.Mkdir(t.stagedSnap, dirMode)
	}
	if err != nil {
		return err
	}
	if t.walInStagedMember() {
		t.stagedWAL = filepath.Join(t.stagedMember, filepath.Base(t.wal))
		return nil
	}
	t.stagedWAL, err = t.stage(t.wal, walStagingName)
	return err
}

func (t *target) walInStagedMember() bool { return t.stagedMember != "" && t.standardWAL() }

// stage creates a staging directory in dir.
func (t *target) stage(dir, name string) (string, error) {
	if err := t.makeDir(dir); err != nil {
		return "", err
	}
	path := filepath.Join(dir, name)
	if err := os.Mkdir(path, dirMode); err != nil {
		return "", err
	}
	t.staging = append(t.staging, path)
	return path, wal.Disk{}.SyncDir(dir)
}

// makeDir durably creates dir and its missing parents.
func (t *target) makeDir(dir string) error {
	if info, err := os.Stat(dir); err == nil && !info.IsDir() {
		return fmt.Errorf("%s is not a directory", dir)
	}
	created, err := durable.MakeDir(dir, dirMode)
	t.created = append(t.created, created...)
	return err
}

// commit moves the staged files into place. rename is os.Rename, except in tests.
func (t *target) commit(rename func(from, to string) error) error {
	if !t.walInStagedMember() {
		if err := t.moveAllButDatabase(t.stagedWAL, t.wal, rename); err != nil {
			return err
		}
	}
	from, to := t.stagedMember, t.member
	var err error
	if t.stagedMember != "" {
		err = wal.Disk{}.SyncDir(t.stagedMember)
	} else {
		from, to = t.stagedDatabase(), t.database()
		err = t.moveAllButDatabase(t.stagedSnap, t.snap, rename)
	}
	if err != nil {
		return err
	}
	if err := rename(from, to); err != nil {
		return err
	}
	t.committed = true
	return wal.Disk{}.SyncDir(filepath.Dir(to))
}

func (t *target) moveAllButDatabase(from, to string, rename func(from, to string) error) error {
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.Name() == databaseName {
			continue
		}
		path := filepath.Join(to, e.Name())
		if err := rename(filepath.Join(from, e.Name()), path); err != nil {
			return err
		}
		t.created = append(t.created, path)
	}
	return wal.Disk{}.SyncDir(to)
}

// close deletes the staging directories. Without a commit it also deletes everything else that was created.
func (t *target) close() (err error) {
	if t.committed {
		t.created = nil
	}
	// Moved files go first: after a crash, the staging directories identify them as leftovers.
	for _, path := range slices.Backward(t.created) {
		if info, statErr := os.Lstat(path); statErr == nil && !info.IsDir() {
			err = errors.Join(err, os.Remove(path))
		}
	}
	for _, path := range t.staging {
		err = errors.Join(err, os.RemoveAll(path))
	}
	for _, path := range slices.Backward(t.created) {
		_ = syscall.Rmdir(path) // a directory stays if somebody else has put something in it
	}
	if t.lock != nil {
		err = errors.Join(err, t.lock.Close())
	}
	return err
}
