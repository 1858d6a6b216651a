package archive

import (
	"github.com/prometheus/client_golang/prometheus"

	"sluice/runtime/internal/announce"
)

// Metrics are the archive's metrics.
type Metrics struct {
	lag, uploading                  prometheus.Gauge
	objects, bytes, bases, failures prometheus.Counter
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
	}
	for _, c := range []prometheus.Collector{m.lag, m.uploading, m.objects, m.bytes, m.bases, m.failures} {
		registry.Unregister(c)
		registry.MustRegister(c)
	}
	return m
}

func (m Metrics) set(status announce.Archive) {
	uploading := 0.0
	if status.Uploading {
		uploading = 1
	}
	m.uploading.Set(uploading)
	m.lag.Set(status.Lag.Seconds())
}
