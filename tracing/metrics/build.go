package metrics

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	dto "github.com/prometheus/client_model/go"
)

// builder makes a family and registers it in one step. A family that cannot be registered is a bug of the
// tables in this package, so it panics.
type builder struct{ registry *Registry }

func (b builder) counter(name, help string) prometheus.Counter {
	return promauto.With(b.registry).NewCounter(prometheus.CounterOpts{Name: name, Help: help})
}

func (b builder) gauge(name, help string) prometheus.Gauge {
	return promauto.With(b.registry).NewGauge(prometheus.GaugeOpts{Name: name, Help: help})
}

// histogram has n buckets: start, start*factor ...
func (b builder) histogram(name, help string, start, factor float64, n int) prometheus.Histogram {
	return promauto.With(b.registry).NewHistogram(prometheus.HistogramOpts{
		Name: name, Help: help, Buckets: prometheus.ExponentialBuckets(start, factor, n),
	})
}

func (b builder) counterVec(name, help string, labels ...string) *prometheus.CounterVec {
	return promauto.With(b.registry).NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
}

func (b builder) gaugeVec(name, help string, labels ...string) *prometheus.GaugeVec {
	return promauto.With(b.registry).NewGaugeVec(prometheus.GaugeOpts{Name: name, Help: help}, labels)
}

func (b builder) histogramVec(
	name, help string, start, factor float64, n int, labels ...string,
) *prometheus.HistogramVec {
	return promauto.With(b.registry).NewHistogramVec(prometheus.HistogramOpts{
		Name: name, Help: help, Buckets: prometheus.ExponentialBuckets(start, factor, n),
	}, labels)
}

// unused registers the families that etcd shows at 0 although a plain server never touches them: those of
// its v2 store and of its gRPC proxy. Dashboards that list names expect them.
func (b builder) unused() {
	b.counter("etcd_debugging_store_expires_total", "Total number of expired keys.")
	b.counter("etcd_debugging_store_watch_requests_total",
		"Total number of incoming watch requests (new or reestablished).")
	b.gauge("etcd_debugging_store_watchers", "Count of currently active watchers.")
	b.gauge("etcd_grpc_proxy_cache_hits_total", "Total number of cache hits")
	b.gauge("etcd_grpc_proxy_cache_misses_total", "Total number of cache misses")
	b.gauge("etcd_grpc_proxy_cache_keys_total", "Total number of keys/ranges cached")
	b.gauge("etcd_grpc_proxy_watchers_coalescing_total", "Total number of current watchers coalescing")
	b.counter("etcd_grpc_proxy_events_coalescing_total", "Total number of events coalescing")
}

// Value reads a counter or a gauge.
func Value(m prometheus.Metric) float64 {
	var out dto.Metric
	if err := m.Write(&out); err != nil {
		return 0 // never happens for the families in this package
	}
	return out.GetCounter().GetValue() + out.GetGauge().GetValue()
}
