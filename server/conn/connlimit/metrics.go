package connlimit

import (
	"github.com/prometheus/client_golang/prometheus"

	"sluice/internal/condition"
)

var (
	openDesc = prometheus.NewDesc("sluice_connections_open",
		"Incoming connections that count towards the limit.", []string{"listener"}, nil)
	limitDesc = prometheus.NewDesc("sluice_connections_limit",
		"Number of incoming connections at which new ones wait.", []string{"listener"}, nil)
	delayedDesc = prometheus.NewDesc("sluice_connections_delayed_total",
		"Connections that were accepted at the limit and waited for another to close.", []string{"listener"}, nil)
)

// Describe implements prometheus.Collector.
func (Limits) Describe(out chan<- *prometheus.Desc) {
	out <- openDesc
	out <- limitDesc
	out <- delayedDesc
}

// Collect implements prometheus.Collector.
func (ls Limits) Collect(out chan<- prometheus.Metric) {
	for _, l := range []*Limit{ls.Client, ls.Peer, ls.Metrics} {
		out <- prometheus.MustNewConstMetric(openDesc, prometheus.GaugeValue, float64(l.busy()), l.kind)
		out <- prometheus.MustNewConstMetric(limitDesc, prometheus.GaugeValue, float64(l.max), l.kind)
		out <- prometheus.MustNewConstMetric(delayedDesc, prometheus.CounterValue, float64(l.delayed.Load()), l.kind)
	}
}

// Conditions reports the limits that are nearly reached, from the same share as SluiceConnectionsNearLimit.
func (ls Limits) Conditions() (found []condition.Condition) {
	for _, l := range []*Limit{ls.Client, ls.Peer, ls.Metrics} {
		switch open := l.busy(); {
		case open >= l.max:
			found = append(found,
				condition.Connections.Bad("{member} accepts no more %s connections: all %d are in use.", l.kind, l.max))
		case 10*open > 9*l.max:
			found = append(found,
				condition.Connections.Warn("{member} has %d of at most %d %s connections.", open, l.max, l.kind))
		}
	}
	return found
}
