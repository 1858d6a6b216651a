package restore

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"sluice/runtime/dbcheck"
)

// setAside is a former member directory that an operator has renamed, as the runbooks advise.
type setAside struct {
	path     string
	revision int64
}

// highestSetAside returns the directory member.* in the data directory with the highest revision, or the zero value.
// It skips what it cannot read, because damage is a common reason for a restore.
func (c *Config) highestSetAside(ctx context.Context) (highest setAside) {
	entries, _ := os.ReadDir(c.DataDir)
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), "member.") {
			continue
		}
		path := filepath.Join(c.DataDir, entry.Name())
		facts, err := dbcheck.Check(ctx, filepath.Join(path, "snap", databaseName), dbcheck.Options{
			Progress: func(done, total int64) { c.Progress("Reading the revision of "+path, done, total) },
		})
		if err == nil && facts.Revision > highest.revision {
			highest = setAside{path: path, revision: facts.Revision}
		}
	}
	return highest
}
