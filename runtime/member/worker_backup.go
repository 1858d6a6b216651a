package member

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/internal/datadir"
	"sluice/runtime/backup"
	"sluice/runtime/backup/archive/store"
	"sluice/runtime/settings"
)

// backups builds the worker that takes periodic backups.
func (m *Member) backups() func(context.Context) error {
	c := &m.cfg
	failures := backup.NewFailures(c.Metrics.Registry())
	if c.BackupDir == "" {
		return off
	}
	return backup.New(m.env, backup.Config{
		Dir: c.BackupDir, Keep: m.backupKeep, Ledger: filepath.Join(c.snapDir(), datadir.Backups),
		Interval: cmp.Or(c.BackupInterval, time.Duration(settings.MustLookup("backup-interval").DefaultNumber())),
		Board:    m.board, Ready: m.ready, Failures: failures,
		Snapshot: m.Snapshot, Draining: m.backend.Draining, Barrier: m.catchUpForBackup,
		CheckRoom:    func(bytes int64) error { return m.volumes.CheckBackup(c.BackupDir, bytes) },
		SharesVolume: func() bool { return store.SameFileSystem(c.BackupDir, c.snapDir()) },
		Revision:     m.apply.Revision,
		Removed:      func(id uint64) bool { return c.Auto != nil && m.apply.Tables().Members.Removed(id) },
		Corrupt: func() bool {
			return slices.ContainsFunc(m.apply.Tables().Alarms, func(a *pb.AlarmMember) bool {
				return a.Alarm == pb.AlarmType_CORRUPT
			})
		},
	}).Run
}

// catchUpForBackup waits until this member has applied every acknowledged write. While no follower can sync, a barrier
// would fail, but then the leader's commit index covers those writes.
func (m *Member) catchUpForBackup(ctx context.Context) error {
	if m.AwaitsFollowers() {
		return m.Applied(ctx, m.CommitIndex())
	}
	return m.barrier(ctx)
}
