package bootstrap

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"sluice/internal/datadir"
	"sluice/internal/durable"
)

const (
	dirMode   = 0o700
	probeName = datadir.WriteProbe
)

// makeDirs creates the directories that are missing. Those that exist are used as they are. Only the ones that hold
// the database and the log must be writable.
func (c *Config) makeDirs() error {
	dirs := []string{c.DataDir, c.MemberDir, c.SnapDir}
	for _, dir := range dirs {
		if err := c.makeDir(dir); err != nil {
			return fmt.Errorf("create data directory %s: %w", dir, err)
		}
		if info, err := os.Stat(dir); err == nil && info.Mode().Perm() != dirMode {
			c.Logger.Warn("check file permission", zap.String("error", fmt.Sprintf(
				"directory %q exists, but the permission is %q. The recommended permission is %q "+
					"to prevent possible unprivileged access to the data",
				dir, info.Mode(), os.ModeDir|dirMode)))
		}
	}
	if err := checkWritable(c.SnapDir); err != nil {
		return fmt.Errorf("cannot write to data directory %s as user %d: %w", c.SnapDir, os.Geteuid(), err)
	}
	if c.WAL.Disk != nil { // a simulated disk
		return c.WAL.Disk.MkdirAll(c.SnapDir, dirMode)
	}
	if _, err := os.Lstat(c.WAL.Dir); errors.Is(err, fs.ErrNotExist) {
		return nil // makeLogDir creates it, unless the start is refused for a missing log
	}
	return c.makeLogDir()
}

// makeLogDir makes sure that the log's directory exists and is usable. An unreadable one must not pass for empty.
func (c *Config) makeLogDir() error {
	if c.WAL.Disk != nil {
		return nil
	}
	err := c.makeDir(c.WAL.Dir)
	if err == nil {
		_, err = c.disk().List(c.WAL.Dir)
	}
	if err == nil {
		err = checkWritable(c.WAL.Dir)
	}
	if err != nil {
		return fmt.Errorf("cannot use log directory %s as user %d: %w", c.WAL.Dir, os.Geteuid(), err)
	}
	return nil
}

// makeDir durably creates dir and its missing parents.
func (c *Config) makeDir(dir string) error {
	create := durable.MakeDir
	if c.WAL.UnsafeNoFsync {
		create = durable.MakeDirUnsynced
	}
	_, err := create(dir, dirMode)
	return err
}

func checkWritable(dir string) error {
	probe := filepath.Join(dir, probeName)
	if err := os.WriteFile(probe, nil, 0o600); err != nil {
		return err
	}
	if err := os.Remove(probe); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
