package autodefrag

import "github.com/prometheus/client_golang/prometheus"

// Metrics counts a Worker's actions.
type Metrics struct {
	runs, failures, disarmed prometheus.Counter
	postponed                prometheus.Gauge
}

// NewMetrics registers the metrics. They replace those of an earlier member with the same registry.
func NewMetrics(registry prometheus.Registerer) *Metrics {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	m := &Metrics{
		runs:     counter("sluice_defrag_runs_total", "Automatic defragmentations that succeeded."),
		failures: counter("sluice_defrag_failures_total", "Automatic defragmentations that failed."),
		disarmed: counter("sluice_defrag_alarms_disarmed_total", "NOSPACE alarms that --auto-defrag has disarmed."),
		postponed: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "sluice_defrag_postponed", Help: "1 while an automatic defragmentation waits for disk space.",
		}),
	}
	for _, c := range []prometheus.Collector{m.runs, m.failures, m.disarmed, m.postponed} {
		registry.Unregister(c)
		registry.MustRegister(c)
	}
	return m
}
