package statuspage

import (
	"slices"
	"time"

	"sluice/internal/condition"
	"sluice/internal/gates"
	"sluice/internal/pacer"
	"sluice/tracing/metrics"
)

// Some meters are high in every burst, and matter only if they stay so. Their conditions have the windows, thresholds
// and delays of their alerts.
const (
	pressureEvery  = 30 * time.Second
	pressureWindow = 5 * time.Minute
	slowFor        = 5 * time.Minute
	saturatedFor   = 10 * time.Minute
	slowMicros     = 100e3
)

// ratio is a reading of two cumulative meters.
type ratio struct{ part, whole float64 }

// limit is a condition that holds once a ratio's growth over pressureWindow has stayed above a threshold.
type limit struct {
	reading ratio
	above   float64
	lasting time.Duration
	then    condition.Condition // its text identifies the limit
}

// pressure follows the limits. Only Run uses it.
type pressure struct {
	sampled time.Time
	tracks  map[string]track
}

type track struct {
	readings []ratio   // oldest first
	since    time.Time // zero while the ratio is low
}

// samplePressure reports the limits that are exceeded, if a sample is due.
func (p *Pipeline) samplePressure() {
	now := p.cfg.Now()
	if p.cfg.Conditions == nil || now.Sub(p.pressure.sampled) < pressureEvery {
		return
	}
	p.cfg.Conditions.Report("pressure", p.pressure.observe(now, limitsOf(p.cfg.Metrics, now.Sub(p.started)))...)
	p.cfg.Conditions.List() // lets the probes that follow counters see when they rose
}

func (p *pressure) observe(now time.Time, limits []limit) (found []condition.Condition) {
	tracks := make(map[string]track, len(limits))
	for _, l := range limits {
		t := p.tracks[l.then.Text]
		if len(t.readings) > int(pressureWindow/pressureEvery) {
			t.readings = slices.Delete(t.readings, 0, 1)
		}
		t.readings = append(t.readings, l.reading)
		part, whole := l.reading.part-t.readings[0].part, l.reading.whole-t.readings[0].whole
		switch {
		case whole <= 0 || part/whole <= l.above:
			t.since = time.Time{}
		case t.since.IsZero():
			t.since = now
		case now.Sub(t.since) >= l.lasting:
			found = append(found, l.then)
		}
		tracks[l.then.Text] = t
	}
	p.sampled, p.tracks = now, tracks
	return found
}

func limitsOf(m *metrics.Metrics, up time.Duration) (limits []limit) {
	saturated := func(total, perSecond float64, format, name string) {
		limits = append(limits,
			limit{ratio{total, up.Seconds()}, perSecond, saturatedFor, condition.Saturated.Warn(format, name)})
	}
	slow := func(counts buckets, what, runbook string) {
		limits = append(limits, limit{counts.above(slowMicros), 0.01, slowFor,
			condition.Slow.Warn("For five minutes, over 1 %% of %s have taken more than 100 ms.", what).See(runbook)})
	}
	boxes, stages := m.Flow()
	for _, box := range boxes {
		if s := box.Stats(); s.Name != "apply-work" { // a compaction waits for it by design
			saturated(float64(s.Waited), 10, "For ten minutes, senders have waited for mailbox %s on {member}.", s.Name)
		}
	}
	for name, gate := range m.Gates() {
		if name == pacer.Gate || name == gates.ReadLimit { // work waits there by design
			continue
		}
		saturated(gate.Closed.Seconds(), 0.5, "For ten minutes, work has mostly waited at the gate %s on {member}.", name)
	}
	for _, stage := range stages {
		r := stage.Read()
		switch r.Name {
		case "backend": // no request waits for it
			continue
		case "persist":
			slow(r.Sync.Counts[:], "the WAL syncs on {member}", "a-disk-is-slow")
		case "apply":
			slow(r.Service.Counts[:], "the batches of apply on {member}", "requests-are-slow")
		}
		saturated(r.Service.Sum.Seconds(), 0.9, "For ten minutes, %s on {member} has been over 90 %% busy.", r.Name)
	}
	quorum := m.Own.RaftQuorum.Read()
	slow(quorum.Counts[:], "the waits of {member} for a quorum", "the-leader-waits-for-its-followers")
	return append(limits, limit{ratio{metrics.Value(m.Own.AppendsDropped), up.Seconds()}, 0, slowFor,
		condition.Saturated.Warn("{member} drops the leader's appends, because its backlog is full.").
			See("a-disk-is-slow")})
}

// above counts the durations over a bound in microseconds, as if those of a bucket were spread evenly.
func (b buckets) above(bound float64) (r ratio) {
	for i, count := range b {
		low, high := bounds(i)
		r.part += float64(count) * min(max((high-bound)/(high-low), 0), 1)
		r.whole += float64(count)
	}
	return r
}
