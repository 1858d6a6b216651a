package workers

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

// Backups builds the worker that takes periodic backups.
func (w *Set) Backups() func(context.Context) error {
	c, s := &w.cfg, &w.stages
	failures := backup.NewFailures(c.Metrics.Registry())
	if c.BackupDir == "" {
		return off
	}
	return backup.New(w.env, backup.Config{
		Dir: c.BackupDir, Keep: c.BackupKeep, Ledger: filepath.Join(c.SnapDir, datadir.Backups),
		Interval: cmp.Or(c.BackupInterval, time.Duration(settings.MustLookup("backup-interval").DefaultNumber())),
		Board:    w.Board, Ready: s.Ready, Failures: failures,
		Snapshot: s.Member.Snapshot, Draining: s.Draining, Barrier: w.catchUpForBackup,
		CheckRoom:    func(bytes int64) error { return c.Space.CheckBackup(c.BackupDir, bytes) },
		SharesVolume: func() bool { return store.SameFileSystem(c.BackupDir, c.SnapDir) },
		Revision:     s.Store.Revision,
		Removed:      func(id uint64) bool { return c.Auto != nil && s.Store.Tables().Members.Removed(id) },
		Corrupt: func() bool {
			return slices.ContainsFunc(s.Store.Tables().Alarms, func(a *pb.AlarmMember) bool {
				return a.Alarm == pb.AlarmType_CORRUPT
			})
		},
	}).Run
}

// catchUpForBackup waits until this member has applied every acknowledged write. While no follower can sync, a barrier
// would fail, but then the leader's commit index covers those writes.
func (w *Set) catchUpForBackup(ctx context.Context) error {
	if m := w.stages.Member; m.AwaitsFollowers() {
		return m.Applied(ctx, m.CommitIndex())
	}
	return w.barrier(ctx)
}
