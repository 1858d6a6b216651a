package health

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"sluice/internal/meter"
	"sluice/runtime/workers/announce"
)

var (
	toleratedDesc = describe("sluice_cluster_failures_tolerated",
		"Number of further voters that can fail without loss of the quorum; negative without a quorum.")
	votersDesc  = describe("sluice_cluster_voters", "Number of configured voters.")
	unknownDesc = describe("sluice_cluster_voters_unknown", "Number of connected voters that announce no status.")
	membersDesc = describe("sluice_cluster_members", "Members in each state, as this member sees them.", "state")

	roleDesc      = describe("sluice_member_role", "1 for this member's role, and 0 for the others.", "role")
	fencedDesc    = describe("sluice_member_fenced", "1 while this member is fenced.")
	repairingDesc = describe("sluice_member_repairing", "1 while this member is under repair.")
	mismatchDesc  = describe("sluice_scrub_mismatch", "1 while a difference that a scrub has found is not resolved.")

	scrubIntervalDesc = describe("sluice_scrub_interval_seconds", "Pause between scrub passes; 0 if scrubbing is off.")
	scrubLastDesc     = describe("sluice_scrub_last_clean_timestamp_seconds",
		"When this member's last clean scrub pass ended; 0 if there was none.")
	backupIntervalDesc = describe("sluice_backup_interval_seconds", "Time between backups; 0 if backups are off.")
	backupLastDesc     = describe("sluice_backup_last_success_timestamp_seconds",
		"When this member's newest backup was taken; 0 if there is none.")
)

func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, labels, nil)
}

// Collector exports the health of the member ID and its cluster. It reads them at each scrape.
type Collector struct {
	ID      uint64
	Cluster func() Cluster
	Local   func() announce.Status
}

// Describe implements prometheus.Collector.
func (c *Collector) Describe(out chan<- *prometheus.Desc) { prometheus.DescribeByCollect(c, out) }

// Collect implements prometheus.Collector.
func (c *Collector) Collect(out chan<- prometheus.Metric) {
	gauge := func(desc *prometheus.Desc, value float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, labels...)
	}
	cluster, local := c.Cluster(), c.Local()
	gauge(toleratedDesc, float64(cluster.FailuresTolerated))
	gauge(votersDesc, float64(cluster.Voters))
	gauge(unknownDesc, float64(cluster.Unknown))
	counts := map[State]float64{}
	for _, m := range cluster.Members {
		counts[m.State]++
	}
	for _, state := range []State{Healthy, Behind, Fenced, Repairing, Unknown, Unreachable} {
		gauge(membersDesc, counts[state], string(state))
	}
	for _, role := range []string{"voter", "learner", "standby", "replica"} {
		gauge(roleDesc, meter.Bool(cluster.Members[c.ID].Role == role), role)
	}
	gauge(fencedDesc, meter.Bool(local.Fenced))
	gauge(repairingDesc, meter.Bool(local.Repairing))
	gauge(mismatchDesc, meter.Bool(local.Mismatch))
	gauge(scrubIntervalDesc, local.ScrubInterval.Seconds())
	gauge(scrubLastDesc, timestamp(local.LastCleanPass))
	gauge(backupIntervalDesc, local.BackupInterval.Seconds())
	gauge(backupLastDesc, timestamp(local.LastBackup))
}

func timestamp(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return float64(t.UnixMilli()) / 1000
}
