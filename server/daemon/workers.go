package daemon

import (
	"sluice/runtime/backup/archive"
	"sluice/runtime/member"
	"sluice/server/config"
	"sluice/server/daemon/joining"
)

func workerOptions(c *config.Config) member.Options {
	return member.Options{
		LearnerFirst: c.Bool("learner-first"), LearnerRole: c.Text("learner-role"),
		ReplaceDeadAfter: c.Duration("replace-dead-after"),
		BackupDir:        c.Text("backup-dir"), BackupInterval: c.Duration("backup-interval"),
		BackupKeep:    int(c.Number("backup-keep")),
		ScrubInterval: c.Duration("scrub-interval"),
		AutoRepair:    c.Bool("auto-repair"), AutoDefrag: c.Bool("auto-defrag"),
		Archive: archiveOptions(c), Pin: joining.Pin(c),

		CompactNearQuota: c.AutoCompactionMode == config.ModeQuota, CompactRetention: max(c.AutoCompactionRetention, 0),
	}
}

func archiveOptions(c *config.Config) archive.Options {
	o := archive.Options{Recipients: c.Text("archive-recipient"), Keep: c.Duration("archive-keep")}
	o.URL, o.Endpoint, o.Credentials = c.Text("archive-url"), c.Text("archive-endpoint"), c.Text("archive-credentials")
	o.SSE, o.Interval = c.Text("archive-sse"), c.Duration("archive-interval")
	return o
}
