package statuspage

import (
	"github.com/prometheus/client_golang/prometheus"

	"sluice/internal/condition"
	"sluice/server/diagnosis/findings"
)

// conditions returns this member's lists: what its components report, and what the meters in f show.
func (p *Pipeline) conditions(f *Figures) (found, notices []findings.Finding) {
	name := ""
	for _, k := range p.cfg.Members() {
		if k.ID == p.cfg.Self {
			name = k.Name
		}
	}
	leader, _ := p.cfg.Standing()
	var list []condition.Condition
	if p.cfg.Conditions != nil {
		list = p.cfg.Conditions.List()
	}
	list = append(list, f.assessable().Conditions(leader == p.cfg.Self)...)
	const samples = int(longWindow / sampleEvery)
	list = append(list, findings.SlowCalls(p.history.calls(samples), p.history.calls(samples/2))...)
	found = []findings.Finding{}
	for _, c := range condition.About(hex(p.cfg.Self), name, list...) {
		if c.Kind == condition.Notice {
			notices = append(notices, findings.Finding(c))
		} else {
			found = append(found, findings.Finding(c))
		}
	}
	return found, notices
}

// localFindings returns the findings that this member has without asking its peers, so that no scrape waits for them.
func (p *Pipeline) localFindings() []findings.Finding {
	c := p.outline()
	for _, k := range p.cfg.Members() {
		m := k.member(Foreign) // as for etcd, only the connection and the announced health count
		if k.ID == p.cfg.Self {
			m.Reach, m.Figures = Live, p.Figures()
		}
		c.Members = append(c.Members, m)
	}
	p.addHealth(c)
	found, _ := c.Assess()
	return found
}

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
	for _, f := range g.p.localFindings() {
		levels[f.Kind] = max(levels[f.Kind], values[f.Level])
	}
	for _, spec := range condition.Kinds() {
		if !spec.Compared && spec.Kind != condition.Notice {
			out <- prometheus.MustNewConstMetric(conditionDesc, prometheus.GaugeValue, levels[spec.Kind],
				string(spec.Kind), spec.Runbook)
		}
	}
}
