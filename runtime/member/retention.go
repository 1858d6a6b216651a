package member

import (
	"fmt"
	"sync/atomic"
	"time"

	"sluice/runtime/settings"
	"sluice/runtime/workers/worker"
)

// retention is how much history and how many backups the member keeps. The registry writes it, and workers read it.
type retention struct {
	history atomic.Int64  // as Options.CompactRetention
	changed worker.Signal // history has changed
	backups atomic.Int64
}

func newRetention(o Options) *retention {
	r := &retention{changed: worker.NewSignal()}
	r.history.Store(int64(o.CompactRetention))
	r.backups.Store(int64(o.BackupKeep))
	return r
}

// CompactRetention returns the current value of Options.CompactRetention.
func (m *Member) CompactRetention() time.Duration { return time.Duration(m.retained.history.Load()) }

// SetCompactRetention changes Options.CompactRetention.
func (m *Member) SetCompactRetention(d time.Duration) {
	if m.retained.history.Swap(int64(d)) != int64(d) {
		m.retained.changed.Notify()
	}
}

// DeletesHistory reports whether a retention of d lets compactions delete what the current one keeps.
func (m *Member) DeletesHistory(d time.Duration) bool {
	if m.cfg.CompactNearQuota { // 0 protects nothing
		return d < m.CompactRetention()
	}
	return keepsLess(int64(d), int64(m.CompactRetention()))
}

// keepsLess compares two retentions, of which 0 keeps everything.
func keepsLess(next, current int64) bool { return next > 0 && (current == 0 || next < current) }

func (m *Member) backupKeep() int { return int(m.retained.backups.Load()) }

// retentionSettings binds the retention of backups and of the archive.
func (m *Member) retentionSettings() []settings.Setting {
	backups, archived := &m.retained.backups, m.cfg.Archive.Keep
	setArchived := func(d time.Duration) {
		if archived = d; m.archive != nil {
			m.archive.SetKeep(d)
		}
	}
	return []settings.Setting{
		settings.Bind("backup-keep", backups.Load, backups.Store).Guarded(func(value string) string {
			if n, _ := settings.Count.Parse(value); m.cfg.BackupDir != "" && keepsLess(n, backups.Load()) {
				return fmt.Sprintf("deletes all but the newest %d backups", n)
			}
			return ""
		}),
		settings.Bind("archive-keep", func() time.Duration { return archived }, setArchived).Guarded(
			func(value string) string {
				if n, _ := settings.Duration.Parse(value); m.archive != nil && keepsLess(n, int64(archived)) {
					return "deletes what the archive has from before that time"
				}
				return ""
			}),
	}
}
