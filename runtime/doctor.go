package runtime

import (
	"context"
	"encoding/json"
	"path/filepath"

	"sluice/runtime/offline/doctor"
	"sluice/runtime/start/bootstrap"
	"sluice/stages/apply/backend"
	"sluice/stages/persist/wal"
)

// Diagnose examines the directories of a stopped member without changing them. walDir is empty for the default
// location. The report is for an operator: what is damaged, what is intact and what to run. An error means that the
// directories could not be examined, for example because the member is running.
func Diagnose(ctx context.Context, dataDir, walDir string) (report string, sound bool, err error) {
	found, err := examine(ctx, dataDir, walDir)
	if err != nil {
		return "", false, err
	}
	return found.String(), found.Sound(), nil
}

// DiagnoseJSON is like Diagnose, but the report is a JSON object.
func DiagnoseJSON(ctx context.Context, dataDir, walDir string) (report string, sound bool, err error) {
	found, err := examine(ctx, dataDir, walDir)
	if err != nil {
		return "", false, err
	}
	text, err := json.MarshalIndent(found, "", "  ")
	return string(text) + "\n", found.Sound(), err
}

func examine(ctx context.Context, dataDir, walDir string) (_ doctor.Report, err error) {
	c := Config{WALDir: walDir}
	// Absolute paths make the printed commands work from any directory.
	if c.DataDir, err = filepath.Abs(dataDir); err == nil && walDir != "" {
		c.WALDir, err = filepath.Abs(walDir)
	}
	if err != nil {
		return doctor.Report{}, err
	}
	return doctor.Examine(ctx, bootstrap.Config{
		DataDir: c.DataDir, MemberDir: c.memberDir(), SnapDir: c.snapDir(),
		Backend: backend.Config{Path: c.dbPath()}, WAL: wal.Config{Dir: c.walDir()},
	})
}
