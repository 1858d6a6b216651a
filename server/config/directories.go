package config

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"sluice/internal/datadir"
	"sluice/stages/persist/wal"
)

// ignoredDir is a directory that a flag or variable names, although there is a configuration file.
type ignoredDir struct{ setting, source, path string }

// dirsBesideFile returns the directories in the variables and in the flags, which have been parsed into c.
func dirsBesideFile(c *Config, env map[string]string) (list []ignoredDir) {
	for _, name := range []string{"data-dir", "wal-dir"} {
		if path := c.Text(name); path != "" {
			list = append(list, ignoredDir{name, "--" + name, path})
		}
		if path := env[EnvName(name)]; path != "" {
			list = append(list, ignoredDir{name, EnvName(name), path})
		}
	}
	return list
}

// checkIgnoredDirs returns an error if an empty member would start in another directory than the operator expects.
// The image and the systemd unit always set the variables, so those count only if they lead to data.
func (c *Config) checkIgnoredDirs() error {
	var problems []error
	for _, d := range c.ignoredDirs {
		used := c.DataDir
		if d.setting == "wal-dir" {
			used = cmp.Or(c.WALDir, filepath.Join(c.DataDir, "member", "wal"))
		}
		if datadir.Same(d.path, used) || d.source == EnvName(d.setting) && !d.holdsData() {
			continue
		}
		problems = append(problems, fmt.Errorf("a member without data does not start in %s while %s=%s is ignored: %s, "+
			"or remove %[2]s", used, d.source, d.path, ignoredWithFile(d.setting)))
	}
	return errors.Join(problems...)
}

func (d ignoredDir) holdsData() bool {
	if d.setting == "wal-dir" {
		return wal.Exists(wal.Disk{}, d.path)
	}
	_, err := os.Stat(filepath.Join(d.path, "member", "snap", "db"))
	return err == nil || wal.Exists(wal.Disk{}, filepath.Join(d.path, "member", "wal"))
}
