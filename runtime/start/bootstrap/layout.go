package bootstrap

import (
	"cmp"
	"context"
	"path/filepath"

	"sluice/stages/apply/backend"
	"sluice/stages/persist/wal"
)

// Layout returns a Config that has only the paths of a member's files. walDir is empty for the default location.
func Layout(dataDir, walDir string) Config {
	member := filepath.Join(dataDir, "member")
	snap := filepath.Join(member, "snap")
	return Config{
		DataDir: dataDir, MemberDir: member, SnapDir: snap,
		Backend: backend.Config{Path: filepath.Join(snap, "db")},
		WAL:     wal.Config{Dir: cmp.Or(walDir, filepath.Join(member, "wal"))},
	}
}

// CheckDataDir returns the error with which a start refuses the directory of an etcd that is too old, for a caller that
// writes there first. It changes nothing, and returns nil for a directory that is in use or unreadable.
func CheckDataDir(dataDir, walDir string) error {
	storage := Layout(dataDir, walDir)
	noWaiting, cancel := context.WithCancel(context.Background())
	cancel()
	if dir, _ := storage.ReadForeign(noWaiting); dir != nil {
		if refusal := dir.Verdict(); refusal != nil {
			return refusal
		}
	}
	return nil
}
