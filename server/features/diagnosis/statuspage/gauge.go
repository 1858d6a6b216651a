package statuspage

import (
	"github.com/prometheus/client_golang/prometheus"

	"sluice/internal/condition"
	"sluice/server/features/diagnosis/rules"
)

var conditionDesc = prometheus.NewDesc("sluice_condition",
	"Highest level of this member's findings of a kind: 0 for none, 1 for warn, 2 for bad.",
	[]string{"kind", "runbook"}, nil)

// gauge exports the findings by kind.
type gauge struct{ p *Pipeline }

// Describe implements prometheus.Collector.
func (gauge) Describe(out chan<- *prometheus.Desc) { out <- conditionDesc }

// Collect implements prometheus.Collector.
func (g gauge) Collect(out chan<- prometheus.Metric) {
	values := map[condition.Level]float64{condition.Warn: 1, condition.Bad: 2}
	levels := map[condition.Kind]float64{}
	for _, f := range rules.Findings(g.p.outline(g.p.cfg.Members(), g.p.Figures())) { // no scrape waits for a peer
		levels[f.Kind] = max(levels[f.Kind], values[f.Level])
	}
	for _, spec := range condition.Kinds() {
		if !spec.Compared && spec.Kind != condition.Notice {
			out <- prometheus.MustNewConstMetric(conditionDesc, prometheus.GaugeValue, levels[spec.Kind],
				string(spec.Kind), spec.Runbook)
		}
	}
}
