package rules

import (
	"cmp"
	"fmt"
	"slices"

	"sluice/internal/calls"
	"sluice/internal/condition"
	"sluice/internal/condition/jobs"
	"sluice/server/report"
)

// status is a cluster as one member sees it.
type status struct{ *report.Cluster }

// self returns the member whose view it is, with figures that may be empty.
func (c status) self() report.Member {
	m := *cmp.Or(c.Member(c.Self), new(report.Member))
	m.Figures = cmp.Or(m.Figures, new(report.Figures))
	return m
}

// record returns the calls of all members in the last minute.
func (c status) record() calls.Record { return cmp.Or(c.Calls, new(report.Calls)).Record }

// conditionsOf returns what a member reports about itself. Without its figures, its announced health says a little.
func (c status) conditionsOf(m report.Member) []condition.Condition {
	if f := m.Current(); f != nil && f.Conditions != nil {
		return f.Conditions
	}
	health := healthOf(m)
	list := jobs.Mismatch(health.Mismatch)
	if a := health.Archive; a != nil {
		list = append(list, jobs.Archive(a.Problem, a.GapBefore, c.Leader != "")...)
	}
	return condition.About(m.ID, m.Name, list...)
}

func healthOf(m report.Member) *report.MemberHealth {
	return cmp.Or(m.Health, new(report.MemberHealth))
}

func featuresOf(m report.Member) *report.Features {
	return cmp.Or(cmp.Or(m.Current(), new(report.Figures)).Features, new(report.Features))
}

// reported returns the members' own conditions, each once: several members can report one fact.
func (c status) reported() (found []condition.Condition) {
	for _, m := range c.Members {
		for _, own := range c.conditionsOf(m) {
			if !slices.ContainsFunc(found, own.Repeats) {
				found = append(found, own)
			}
		}
	}
	return found
}

// reports tells whether any member has a condition of some kind.
func (c status) reports(kind condition.Kind) bool {
	return slices.ContainsFunc(c.reported(), func(f condition.Condition) bool { return f.Kind == kind })
}

// Calls merges the members' records of their calls.
func Calls(r report.Report) *report.Calls {
	members, c := membersOf(r, report.Report{}), new(report.Calls)
	c.Record, c.Text = experience(members)
	c.Restarted = slices.ContainsFunc(members, func(m Member) bool { return m.Restarted > 0 })
	c.Partial = slices.ContainsFunc(members, func(m Member) bool { return m.Calls == nil })
	return c
}

// Summary describes the load of a cluster without findings.
func Summary(c *report.Cluster) string {
	const idle = "The cluster is idle."
	summary := cmp.Or(status{c}.load(), idle)
	if c.Calls != nil && (summary != idle || c.Calls.Notable()) {
		summary += " " + c.Calls.Text
	}
	return summary
}

func (c status) load() string {
	const busyMin = 0.3
	if _, many := calls.ManyRejected(c.record()); many { // the rates would include rejected writes
		return "The members are healthy, but have rejected many attempts of their clients."
	}
	var reads, writes, busy float64
	var busiest string
	for _, m := range c.Members {
		f := m.Current()
		if f == nil {
			continue
		}
		reads, writes = reads+f.Reads, max(writes, f.Writes) // every member applies every write
		for _, s := range f.Stages {
			if s.Busy >= busyMin && s.Busy > busy {
				busy, busiest = s.Busy, fmt.Sprintf(" The busiest stage is %s on %s, at %s.", s.Name, m.Title(), Percent(s.Busy))
			}
		}
	}
	if reads+writes < 1 {
		return ""
	}
	return fmt.Sprintf("%s and %s per second.%s", counted(writes, "write"), counted(reads, "read"), busiest)
}
