package rules

import (
	"cmp"
	"time"

	"sluice/internal/condition"
	"sluice/internal/gates"
	"sluice/internal/pacer"
	"sluice/server/report/counters"
	"sluice/tracing/metrics"
)

// Some counters are high in every burst, and matter only if they stay so. Their conditions have the thresholds and
// delays of their alerts.
const (
	slowFor      = 5 * time.Minute
	saturatedFor = 10 * time.Minute
)

// Lasting finds the limits that a member keeps exceeding. The zero value is ready to use.
type Lasting struct {
	since map[string]time.Time // by the text of a limit's condition
}

// Observe takes the counters of the last minute, at least once a minute.
func (l *Lasting) Observe(now time.Time, m *counters.Counters) (found []condition.Condition) {
	since := map[string]time.Time{}
	check := func(exceeded bool, lasting time.Duration, c condition.Condition) {
		if exceeded {
			since[c.Text] = cmp.Or(l.since[c.Text], now)
			found = append(found, condition.If(now.Sub(since[c.Text]) >= lasting, c)...)
		}
	}
	saturated := func(total, perSecond float64, format, name string) {
		check(total > perSecond*m.Seconds, saturatedFor, condition.Saturated.Warn(format, name))
	}
	slow := func(t metrics.Timing, what, runbook string) {
		check(t.Histogram().Above(100e3) > 0.01*t.Count, slowFor,
			condition.Slow.Warn("For five minutes, over 1 %% of %s have taken more than 100 ms.", what).See(runbook))
	}
	for name, box := range m.Mailboxes {
		if name != "apply-work" { // a compaction waits for it by design
			saturated(box.Blocked, 10, "For ten minutes, senders have waited for mailbox %s on {member}.", name)
		}
	}
	for name, gate := range m.Gates {
		if name != pacer.Gate && name != gates.ReadLimit { // work waits there by design
			saturated(gate.Closed, 0.5, "For ten minutes, work has mostly waited at the gate %s on {member}.", name)
		}
	}
	for name, stage := range m.Stages {
		if name != "backend" { // no request waits for it
			saturated(stage.Batches.Seconds, 0.9, "For ten minutes, %s on {member} has been over 90 %% busy.", name)
		}
	}
	slow(m.Stages["persist"].Batches, "the batches of persist on {member}", diskRunbook)
	slow(m.Stages["apply"].Batches, "the batches of apply on {member}", "requests-are-slow")
	slow(m.Quorum, "the waits of {member} for a quorum", "the-leader-waits-for-its-followers")
	check(m.AppendsDropped > 0, slowFor,
		condition.Saturated.Warn("{member} drops the leader's appends, because its backlog is full.").See(diskRunbook))
	l.since = since
	return found
}
