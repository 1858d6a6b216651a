package archive

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"sluice/runtime/internal/announce"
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
	gauge := func(name, help string) prometheus.Gauge {
		return prometheus.NewGauge(prometheus.GaugeOpts{Name: name, Help: help})
	}
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	m := Metrics{
		lag: gauge("sluice_archive_lag_seconds",
			"Age of the oldest change that this member has applied and does not know to be archived."),
		uploading: gauge("sluice_archive_uploading", "1 while this member is the archive's uploader."),
		objects:   counter("sluice_archive_objects_total", "Objects uploaded to the archive."),
		bytes:     counter("sluice_archive_bytes_total", "Bytes uploaded to the archive."),
		bases:     counter("sluice_archive_bases_total", "Base snapshots uploaded to the archive."),
		failures:  counter("sluice_archive_failures_total", "Failed attempts to list, extend or prune the archive."),
		problem: gauge("sluice_archive_problem",
			"1 while bases, pruning, listings or uploads keep failing, or the members' recipients are inconsistent."),
		newestBase: gauge("sluice_archive_newest_base_timestamp_seconds",
			"Time of the archive's newest base snapshot. 0 on members that do not upload."),
		oldestBase: gauge("sluice_archive_oldest_point_timestamp_seconds",
			"Time of the archive's oldest base snapshot, before which nothing can be restored. 0 on members that do not upload."),
		pruneFailures: counter("sluice_archive_prune_failures_total", "Failed attempts to prune the archive."),
		gaps:          counter("sluice_archive_gaps_total", "Base snapshots that follow revisions which cannot be restored."),
	}
	for _, c := range []prometheus.Collector{
		m.lag, m.uploading, m.problem, m.newestBase, m.oldestBase,
		m.objects, m.bytes, m.bases, m.failures, m.pruneFailures, m.gaps,
	} {
		registry.Unregister(c)
		registry.MustRegister(c)
	}
	return m
}

func (m Metrics) set(status announce.Archive, newestBase, oldestBase time.Time) {
	flag := func(set bool) float64 {
		if set {
			return 1
		}
		return 0
	}
	m.uploading.Set(flag(status.Uploading))
	m.problem.Set(flag(status.Problem != ""))
	m.lag.Set(status.Lag.Seconds())
	m.newestBase.Set(float64(max(newestBase.Unix(), 0)))
	m.oldestBase.Set(float64(max(oldestBase.Unix(), 0)))
}
