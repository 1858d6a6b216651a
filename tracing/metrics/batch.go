package metrics

import (
	"math"
	"sort"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// BatchHistogram is a histogram for batched measurements: n equal observations cost as much as one.
type BatchHistogram struct {
	// Fixed.
	desc   *prometheus.Desc
	bounds []float64 // upper, inclusive, ascending

	// Published: observers add, Collect reads.
	counts []atomic.Uint64 // by bucket, the last one without a bound
	sum    atomic.Uint64   // bits of a float64
}

// batchHistogram makes one with n exponential buckets.
func (b builder) batchHistogram(name, help string, start, factor float64, n int) *BatchHistogram {
	h := &BatchHistogram{
		desc: prometheus.NewDesc(name, help, nil, nil), bounds: prometheus.ExponentialBuckets(start, factor, n),
		counts: make([]atomic.Uint64, n+1),
	}
	b.registry.MustRegister(h)
	return h
}

// Observe adds n observations of v.
func (h *BatchHistogram) Observe(v float64, n int) {
	h.counts[sort.SearchFloat64s(h.bounds, v)].Add(uint64(n))
	for {
		old := h.sum.Load()
		if h.sum.CompareAndSwap(old, math.Float64bits(math.Float64frombits(old)+v*float64(n))) {
			return
		}
	}
}

// Describe implements prometheus.Collector.
func (h *BatchHistogram) Describe(out chan<- *prometheus.Desc) { out <- h.desc }

// Collect implements prometheus.Collector.
func (h *BatchHistogram) Collect(out chan<- prometheus.Metric) {
	count, buckets := uint64(0), make(map[float64]uint64, len(h.bounds))
	for i := range h.counts {
		count += h.counts[i].Load()
		if i < len(h.bounds) {
			buckets[h.bounds[i]] = count
		}
	}
	out <- prometheus.MustNewConstHistogram(h.desc, count, math.Float64frombits(h.sum.Load()), buckets)
}
