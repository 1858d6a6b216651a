package runtime

import (
	"cmp"
	"context"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/runtime/internal/backup"
	"sluice/runtime/settings"
)

func (m *Member) buildBackups() {
	failures := backup.NewFailures(m.cfg.Metrics.Registry())
	if m.cfg.BackupDir == "" {
		return
	}
	m.backups = backup.New(m.env, backup.Config{
		Dir: m.cfg.BackupDir, Keep: m.cfg.BackupKeep,
		Interval: cmp.Or(m.cfg.BackupInterval, time.Duration(settings.MustLookup("backup-interval").DefaultNumber())),
		Board:    m.board, Ready: m.ready, Failures: failures,
		Snapshot: m.Snapshot, Draining: m.backend.Draining,
		CheckRoom: func(bytes int64) error { return m.volumes.CheckBackup(m.cfg.BackupDir, bytes) },
		Barrier:   func(ctx context.Context) error { return m.propose.Barrier(ctx, nil) },
		Corrupt: func() bool {
			return slices.ContainsFunc(m.apply.Tables().Alarms, func(a *pb.AlarmMember) bool {
				return a.Alarm == pb.AlarmType_CORRUPT
			})
		},
	})
}

func (m *Member) runBackups(ctx context.Context) error {
	if m.backups == nil {
		return nil
	}
	return m.backups.Run(ctx)
}
