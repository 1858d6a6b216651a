package statuspage

import (
	"time"

	"sluice/server/diagnosis/findings"
	"sluice/tracing/metrics"
)

// elections follows the counter of lost leaders. Only Run uses it.
type elections struct {
	count  float64
	losses []time.Time // the last few, the oldest first
}

func (p *Pipeline) sampleElections() {
	e, now := &p.elections, p.cfg.Now()
	for ; e.count < metrics.Value(p.cfg.Metrics.Own.LeaderLosses); e.count++ {
		e.losses = append(e.losses[max(len(e.losses)+1-findings.RepeatsMin, 0):], now)
	}
	p.cfg.Conditions.Report("elections", findings.Elections(e.losses, now)...)
}
