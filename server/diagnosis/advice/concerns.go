package advice

import (
	"fmt"
	"strings"

	"sluice/internal/calls"
	"sluice/server/diagnosis/findings"
)

// This file has the rules for trouble that makes no call slow.

// Concern qualifies the bottlenecks Clients and Idle.
type Concern string

// The concerns.
const (
	Rejections Concern = "rejections"
	UnfeltDisk Concern = "disk"
)

// AllClear reports whether the advice has found nothing in the load.
func AllClear(a Advice) bool { return a.foundNoLimit() && a.Concern == "" }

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
		return d
	}
	r := &diagnosis{
		kind: Clients, concern: Rejections, fact: stating("%s", clause), cure: "The clients' errors have the details.",
	}
	if !d.rare {
		r.cure = "No call is slow. " + r.cure
	}
	r.setAge(rejected.Age, 0)
	if d.concern != "" || !d.foundNoLimit() {
		r.note("%s", d.write().Headline)
	}
	return r
}

// spendsCPUOn reports whether d only describes the CPU time that rejected attempts take. More cores would not help.
func (c *cluster) spendsCPUOn(rejected calls.Group, d *diagnosis) bool {
	if d.kind != CPU || c.resource() != CPU || c.record.Troubled() {
		return false
	}
	if c.useOf(c.suspects[0]) == hashing {
		return rejected.Name == string(calls.WrongPassword)
	}
	return c.isOwnLoad(c.suspects[0])
}

// unfeltDisk reports a voter whose syncs take much longer than the writes do.
func (c *cluster) unfeltDisk() *diagnosis {
	const syncSecondsMin, syncsMin = 0.05, 5
	m, sync := c.worst(func(m Member) float64 {
		if m.Learner || m.Meters.Stages["persist"].Disk.Count < syncsMin {
			return 0
		}
		return m.Meters.sync()
	})
	if c.writes.Count < syncsMin || sync < max(syncSecondsMin, slowerRatio*c.writes.mean()) {
		return nil
	}
	return &diagnosis{
		kind: Clients, concern: UnfeltDisk, members: []string{m.Name},
		fact: stating("the disk of %s takes %s for a sync. %s",
			m.Name, calls.Duration(sync), strings.TrimSuffix(findings.DiskRisk, ".")),
		cure: "See docs/runbooks.md#a-disk-is-slow.",
	}
}

// contention reports that most writes lose their comparison. A member cannot tell whether their clients are retrying
// or only polling, and the retries look like any other load on its CPUs.
func (c *cluster) contention() *diagnosis {
	share := ratio(c.record.Conflicts, c.record.Writes)
	otherCause := c.resource() != "" && !c.isOwnLoad(c.suspects[0]) || c.watchers() != nil ||
		c.record.Total(calls.Slow).Seconds >= slowSecondsMin
	if c.record.Conflicts < requestsMin || share < 0.5 || otherCause {
		return nil
	}
	return &diagnosis{
		kind: Unknown, unsure: true,
		fact: stating("%s of the writes are transactions whose comparison fails, for an unknown reason", percent(share)),
		cure: "If clients contend for a key, they spend their time on retries, which no member can time.",
	}
}
