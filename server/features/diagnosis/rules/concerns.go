package rules

import (
	"fmt"
	"strings"

	"sluice/internal/calls"
	"sluice/internal/cause"
	"sluice/internal/loads"
	"sluice/internal/text"
	"sluice/server/report"
	"sluice/server/report/counters"
)

// This file has the rules for trouble that makes no call slow.

// withRejections makes many rejections the answer, or adds them to one that names a cause. A cause that has delayed
// only a few calls, such as one login, becomes evidence. A restart does not, because it can explain the rejections.
func (c *cluster) withRejections(d *diagnosis) *diagnosis {
	rejected, many := calls.ManyRejected(c.record)
	if !many {
		return d
	}
	clause := fmt.Sprintf("%.0f of %.0f attempts were rejected (mostly: %s)",
		rejected.Count, max(calls.Attempts(c.record), rejected.Count), rejected.Name)
	minor := d.foundNoLimit() || d.rare && !d.restart || c.spendsCPUOn(rejected, d)
	if !minor {
		d.cure = strings.TrimSpace(d.cure + " Also, " + clause + ".")
		if rule := c.mostErrors().Rule; rule != "" && rejected.Name == string(calls.ReadLimit) {
			d.note("The rule that limits reads is %s. sluice tune --remove-rule removes it.", text.Printable(rule))
		}
		return d
	}
	r := &diagnosis{
		kind: cause.Clients, concern: report.Rejections, fact: stating("%s", clause),
		cure: "The clients' errors have the details.",
	}
	if !d.rare {
		r.cure = "No call is slow. " + r.cure
	}
	if rejected.Name == string(calls.ReadLimit) {
		c.nameRule(r)
	}
	r.setAge(rejected.Age, 0)
	if d.concern != "" || !d.foundNoLimit() {
		r.note("%s", d.write().Headline)
	}
	return r
}

// nameRule replaces the cure with the removal of the admission rule behind the errors, if that rule is known.
func (c *cluster) nameRule(d *diagnosis) {
	if rule := c.mostErrors().Rule; rule != "" {
		d.cure, d.change.RemoveRule = "The rule is "+text.Printable(rule)+". If it is not intended, remove it.", rule
	}
}

// mostErrors returns the client that has got the most errors from one member.
func (c *cluster) mostErrors() loads.Standout {
	m, _ := c.worst(func(m Member) float64 { return m.Errors.Amount })
	return m.Errors
}

// spendsCPUOn reports whether d only describes the CPU time that rejected attempts take. More cores would not help.
func (c *cluster) spendsCPUOn(rejected calls.Group, d *diagnosis) bool {
	if d.kind != cause.CPU || c.resource() != cause.CPU || c.record.Troubled() {
		return false
	}
	if c.useOf(c.suspects[0]) == hashing {
		return rejected.Name == string(calls.WrongPassword)
	}
	return c.isOwnLoad(c.suspects[0])
}

// unfeltDisk reports a voter whose syncs take much longer than the writes do.
func (c *cluster) unfeltDisk() *diagnosis {
	m, sync := c.worst(func(m Member) float64 {
		if m.Learner || !isSlowDisk(m.Meters.Stages["persist"].Disk) {
			return 0
		}
		return m.Meters.Sync()
	})
	if sync == 0 || c.writes.Count < syncsMin || sync < slowerRatio*c.writes.Mean() {
		return nil
	}
	return &diagnosis{
		kind: cause.Clients, concern: report.UnfeltDisk, members: []string{m.Name},
		fact: stating("the disk of %s takes %s for a sync. %s",
			m.Name, calls.Duration(sync), strings.TrimSuffix(DiskRisk, ".")),
		cure: "See docs/runbooks.md#a-disk-is-slow.",
	}
}

// contention reports that most writes lose their comparison. A member cannot tell whether their clients are retrying
// or only polling, and the retries look like any other load on its CPUs.
func (c *cluster) contention() *diagnosis {
	share := counters.Ratio(c.record.Conflicts, c.record.Writes)
	otherCause := c.resource() != "" && !c.isOwnLoad(c.suspects[0]) || c.watchers() != nil ||
		c.record.Total(calls.Slow).Seconds >= slowSecondsMin
	if c.record.Conflicts < requestsMin || share < 0.5 || otherCause {
		return nil
	}
	return &diagnosis{
		kind: cause.Unknown, unsure: true,
		fact: stating("%s of the writes are transactions whose comparison fails, for an unknown reason", percent(share)),
		cure: "If clients contend for a key, they spend their time on retries, which no member can time.",
	}
}
