package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"sluice/server/config"
)

// chartArchive packages the bundle's Helm chart under the name that helm package would choose, and returns its path.
func (b *bundle) chartArchive() (string, error) {
	dir := filepath.Join(filepath.Dir(b.dir), "sluice")
	if err := os.CopyFS(dir, os.DirFS(filepath.Join(b.dir, "deploy", "chart"))); err != nil {
		return "", fmt.Errorf("copy the chart: %w", err)
	}
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		mode := fs.FileMode(0o644) // whatever the umask is
		if entry.IsDir() {
			mode = 0o755
		}
		return errors.Join(os.Chmod(path, mode), os.Chtimes(path, b.committed, b.committed))
	})
	if err != nil {
		return "", err
	}
	packed, err := archive(dir)
	if err != nil {
		return "", err
	}
	path := dir + "-" + config.Own + ".tgz"
	return path, os.Rename(packed, path)
}
