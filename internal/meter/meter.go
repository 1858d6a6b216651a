// Package meter registers the metrics that a component declares itself.
package meter

import (
	"cmp"
	"errors"

	"github.com/prometheus/client_golang/prometheus"
)

// Replace registers c in place of the same metric of an earlier member, and returns it.
func Replace[C prometheus.Collector](registry prometheus.Registerer, c C) C {
	registry.Unregister(c)
	registry.MustRegister(c)
	return c
}

// Share registers c and returns it. If the registry already has that metric, Share returns the existing one.
func Share[C prometheus.Collector](registry prometheus.Registerer, c C) C {
	if earlier, ok := errors.AsType[prometheus.AlreadyRegisteredError](registry.Register(c)); ok {
		return earlier.ExistingCollector.(C)
	}
	return c
}

// Counter registers a new counter with Replace.
func Counter(registry prometheus.Registerer, name, help string) prometheus.Counter {
	return Replace(registry, prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help}))
}

// Gauge registers a new gauge with Replace.
func Gauge(registry prometheus.Registerer, name, help string) prometheus.Gauge {
	return Replace(registry, prometheus.NewGauge(prometheus.GaugeOpts{Name: name, Help: help}))
}

// Bool returns 1 for true and 0 for false.
func Bool(on bool) float64 {
	if on {
		return 1
	}
	return 0
}

// Default sets the metrics that are nil to fallback.
func Default[M comparable](fallback M, metrics ...*M) {
	for _, m := range metrics {
		*m = cmp.Or(*m, fallback)
	}
}
