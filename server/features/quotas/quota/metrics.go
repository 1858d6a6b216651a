package quota

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"sluice/internal/text"
	"sluice/server/features/quotas/usage"
	"sluice/stages/apply"
)

// Quotas returns the quotas in force and their usage.
func (g *Guard) Quotas() (quotas []usage.Quota) {
	rules := g.rules()
	if len(rules) == 0 {
		return nil
	}
	g.cfg.Read(func(view *apply.View) {
		for _, r := range rules {
			used := r.span.live(view.KV)
			quotas = append(quotas, usage.Quota{
				Rule: r.position, Prefix: text.Key(r.Prefix), WarnOnly: r.WarnOnly,
				Keys: used.keys, KeysMax: r.KeysMax, LiveBytes: used.bytes, BytesMax: r.BytesMax,
			})
		}
	})
	g.mu.Lock()
	defer g.mu.Unlock()
	for i, r := range rules {
		quotas[i].Exceeded = r.account.exceeded
	}
	return quotas
}

// collector labels a quota with the position of its rule, because key names must not appear in metrics.
type collector struct {
	guard                 *Guard
	used, limit, exceeded *prometheus.Desc
}

// Collector returns the metrics of the quotas.
func (g *Guard) Collector() prometheus.Collector {
	labels := []string{"rule", "resource"}
	return collector{
		guard: g,
		used: prometheus.NewDesc("sluice_prefix_quota_used",
			"Live keys or bytes under a prefix quota, by the rule's position in admission-shares.", labels, nil),
		limit: prometheus.NewDesc("sluice_prefix_quota_limit", "The keys-max or bytes-max of that rule.", labels, nil),
		exceeded: prometheus.NewDesc("sluice_prefix_quota_exceeded_total",
			"Writes that a prefix quota has refused or warned about.", labels[:1], nil),
	}
}

func (c collector) Describe(out chan<- *prometheus.Desc) {
	out <- c.used
	out <- c.limit
	out <- c.exceeded
}

func (c collector) Collect(out chan<- prometheus.Metric) {
	for _, q := range c.guard.Quotas() {
		position := strconv.Itoa(q.Rule)
		gauges := func(resource string, used, limit int64) {
			if limit > 0 {
				out <- prometheus.MustNewConstMetric(c.used, prometheus.GaugeValue, float64(used), position, resource)
				out <- prometheus.MustNewConstMetric(c.limit, prometheus.GaugeValue, float64(limit), position, resource)
			}
		}
		gauges("keys", q.Keys, q.KeysMax)
		gauges("bytes", q.LiveBytes, q.BytesMax)
		out <- prometheus.MustNewConstMetric(c.exceeded, prometheus.CounterValue, float64(q.Exceeded), position)
	}
}
