package memory

import (
	"runtime/metrics"

	"github.com/prometheus/client_golang/prometheus"
)

// Usage is a member's memory at one moment, in bytes.
type Usage struct {
	Limit  int64  `json:"limit_bytes"` // 0: none
	Source string `json:"source,omitempty"`
	Owners []Use  `json:"owners"`
}

// Use is the memory of one owner.
type Use struct {
	Owner  string `json:"owner"`
	Used   int64  `json:"used_bytes"`
	Budget int64  `json:"budget_bytes"` // 0: disabled, or for the Go heap unlimited
}

// HeapBytes returns the memory that the Go runtime of this process holds, as its soft limit counts it.
func HeapBytes() int64 {
	s := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(s)
	return int64(s[0].Value.Uint64() - s[1].Value.Uint64())
}

// Collector exports the usage that it returns as sluice_memory_*.
type Collector func() Usage

var (
	limitDesc = prometheus.NewDesc("sluice_memory_limit_bytes",
		"Memory limit from which the budgets are derived; 0 without one.", nil, nil)
	usedDesc = prometheus.NewDesc("sluice_memory_used_bytes",
		"Memory in use. go-heap includes all other owners except value-cache, whose large values count for both.",
		[]string{"owner"}, nil)
	budgetDesc = prometheus.NewDesc("sluice_memory_budget_bytes",
		"Memory that the owner may use; for go-heap 0 means no limit.", []string{"owner"}, nil)
)

// Describe implements prometheus.Collector.
func (Collector) Describe(out chan<- *prometheus.Desc) {
	out <- limitDesc
	out <- usedDesc
	out <- budgetDesc
}

// Collect implements prometheus.Collector.
func (c Collector) Collect(out chan<- prometheus.Metric) {
	u := c()
	out <- prometheus.MustNewConstMetric(limitDesc, prometheus.GaugeValue, float64(u.Limit))
	for _, o := range u.Owners {
		out <- prometheus.MustNewConstMetric(usedDesc, prometheus.GaugeValue, float64(o.Used), o.Owner)
		out <- prometheus.MustNewConstMetric(budgetDesc, prometheus.GaugeValue, float64(o.Budget), o.Owner)
	}
}
