package autodefrag

import (
	"github.com/prometheus/client_golang/prometheus"

	"sluice/internal/meter"
)

// Metrics counts a Worker's actions.
type Metrics struct {
	runs, failures, disarmed prometheus.Counter
	postponed                prometheus.Gauge
}

// NewMetrics registers the metrics. They replace those of an earlier member with the same registry.
func NewMetrics(registry prometheus.Registerer) *Metrics {
	return &Metrics{
		runs:     meter.Counter(registry, "sluice_defrag_runs_total", "Automatic defragmentations that succeeded."),
		failures: meter.Counter(registry, "sluice_defrag_failures_total", "Automatic defragmentations that failed."),
		disarmed: meter.Counter(registry, "sluice_defrag_alarms_disarmed_total",
			"NOSPACE alarms that --auto-defrag has disarmed."),
		postponed: meter.Gauge(registry, "sluice_defrag_postponed",
			"1 while an automatic defragmentation waits for disk space."),
	}
}
