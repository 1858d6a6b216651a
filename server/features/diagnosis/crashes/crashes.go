// Package crashes remembers a member's last crashes across restarts. Its peers cannot, because they may crash with it.
//
// A start writes a file, and an orderly stop removes it. A start that finds the file therefore follows a crash. The file
// is not synced, so that it delays neither; a power loss can erase the count.
package crashes

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"sluice/internal/datadir"
	"sluice/server/features/diagnosis/rules"
)

type record struct {
	Starts []time.Time `json:"starts"`
}

// Start records a start, and returns the last few that have followed a crash, the oldest first. They are valid even
// with an error. The caller must have locked the data directory.
func Start(dataDir string, now time.Time) (starts []time.Time, err error) {
	dir := filepath.Join(dataDir, string(datadir.Snap))
	var earlier record
	crashed, err := datadir.ReadJSON(dir, datadir.Crashes, &earlier)
	if err == nil {
		starts = earlier.Starts[max(len(earlier.Starts)+1-rules.RepeatsMin, 0):]
	}
	if crashed {
		starts = append(starts, now)
	}
	content, err := json.Marshal(record{starts})
	if err != nil {
		return starts, err
	}
	return starts, os.WriteFile(filepath.Join(dir, datadir.Crashes), content, 0o600)
}

// Stop records an orderly stop.
func Stop(dataDir string) error {
	err := os.Remove(filepath.Join(dataDir, string(datadir.Snap), datadir.Crashes))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
