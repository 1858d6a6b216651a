package archive

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"sluice/internal/meter"
	"sluice/runtime/workers/announce"
)

// Metrics are the archive's metrics.
type Metrics struct {
	lag, uploading                  prometheus.Gauge
	problem, newestBase, oldestBase prometheus.Gauge
	objects, bytes, bases, failures prometheus.Counter
	pruneFailures, gaps             prometheus.Counter
}

// NewMetrics registers the metrics, in place of an earlier member's. They stay 0 while the archive is off.
func NewMetrics(registry prometheus.Registerer) Metrics {
	return Metrics{
		lag: meter.Gauge(registry, "sluice_archive_lag_seconds",
			"Age of the oldest change that this member has applied and does not know to be archived."),
		uploading: meter.Gauge(registry, "sluice_archive_uploading", "1 while this member is the archive's uploader."),
		objects:   meter.Counter(registry, "sluice_archive_objects_total", "Objects uploaded to the archive."),
		bytes:     meter.Counter(registry, "sluice_archive_bytes_total", "Bytes uploaded to the archive."),
		bases:     meter.Counter(registry, "sluice_archive_bases_total", "Base snapshots uploaded to the archive."),
		failures: meter.Counter(registry, "sluice_archive_failures_total",
			"Failed attempts to list, extend or prune the archive."),
		problem: meter.Gauge(registry, "sluice_archive_problem",
			"1 while bases, pruning, listings or uploads keep failing, or the members' recipients are inconsistent."),
		newestBase: meter.Gauge(registry, "sluice_archive_newest_base_timestamp_seconds",
			"Time of the archive's newest base snapshot. 0 on members that do not upload."),
		oldestBase: meter.Gauge(registry, "sluice_archive_oldest_point_timestamp_seconds",
			"Time of the archive's oldest base snapshot, before which nothing can be restored. 0 on members that do not upload."),
		pruneFailures: meter.Counter(registry, "sluice_archive_prune_failures_total",
			"Failed attempts to prune the archive."),
		gaps: meter.Counter(registry, "sluice_archive_gaps_total",
			"Base snapshots that follow revisions which cannot be restored."),
	}
}

func (m Metrics) set(status announce.Archive, newestBase, oldestBase time.Time) {
	m.uploading.Set(meter.Bool(status.Uploading))
	m.problem.Set(meter.Bool(status.Problem != ""))
	m.lag.Set(status.Lag.Seconds())
	m.newestBase.Set(float64(max(newestBase.Unix(), 0)))
	m.oldestBase.Set(float64(max(oldestBase.Unix(), 0)))
}
