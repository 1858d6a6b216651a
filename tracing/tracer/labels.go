package tracer

import (
	"slices"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"sluice/internal/cause"
)

// unnamed reports whether a member has been removed or has never started.
func (l *lookup) unnamed(id uint64) bool {
	named := func(m Fellow) bool { return m.ID == id && m.Name != "" }
	return id != 0 && id != l.local.ID && !slices.ContainsFunc(l.members, named)
}

// surveyLabel names a member in the totals that the advice ranks.
func (l *lookup) surveyLabel(id uint64) string {
	if l.unnamed(id) {
		return cause.Unknown
	}
	return l.name(l.local, l.members, id)
}

// idLabelsMax bounds the IDs in the metrics of slow requests. Otherwise, each replacement would leave series behind.
const idLabelsMax = 2

// slowLabel names a member in the metrics of slow requests. An unnamed one appears by ID, until others displace it.
func (l *lookup) slowLabel(id uint64) string {
	if l.unnamed(id) && !slices.Contains(l.idLabels, id) {
		l.idLabels = append(l.idLabels, id)
		if len(l.idLabels) > idLabelsMax {
			oldest := prometheus.Labels{"where": strconv.FormatUint(l.idLabels[0], 16)}
			l.cfg.Metrics.Slow.DeletePartialMatch(oldest)
			l.cfg.Metrics.SlowSeconds.DeletePartialMatch(oldest)
			l.idLabels = l.idLabels[1:]
		}
	}
	return l.name(l.local, l.members, id)
}
