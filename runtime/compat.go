package runtime

import (
	"context"

	"sluice/runtime/start/bootstrap"
	"sluice/runtime/start/compat"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
	"sluice/stages/persist/wal"
)

// OldestPeerVersion is the oldest etcd that a Network may exchange raft messages with.
const OldestPeerVersion = compat.Oldest

// CheckDataDir returns the error with which New refuses the directory of an etcd that is too old, for a caller that
// writes there before New. It changes nothing, and returns nil for a directory that is in use or unreadable.
func CheckDataDir(dataDir, walDir string) error {
	c := Config{DataDir: dataDir, WALDir: walDir}
	storage := bootstrap.Config{
		DataDir: c.DataDir, MemberDir: c.memberDir(), SnapDir: c.snapDir(),
		Backend: backend.Config{Path: c.dbPath()}, WAL: wal.Config{Dir: c.walDir()},
	}
	noWaiting, cancel := context.WithCancel(context.Background())
	cancel()
	if dir, _ := storage.ReadForeign(noWaiting); dir != nil {
		if refusal := dir.Verdict(); refusal != nil {
			return refusal
		}
	}
	return nil
}

// oldPeerWatcher ends a member whose peers have started after it with an etcd that is too old.
func oldPeerWatcher(m *Member) runFunc {
	return func(ctx context.Context) error {
		return compat.Watch(ctx, m.env, m.cfg.Neighbours, m.boot.ClusterID,
			func() *members.Table { return m.apply.Tables().Members })
	}
}
