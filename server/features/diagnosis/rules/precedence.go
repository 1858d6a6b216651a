package rules

import (
	"cmp"
	"slices"
	"strings"

	"sluice/internal/cause"
	"sluice/internal/condition"
	"sluice/internal/text"
	"sluice/server/report"
)

// bottlenecks has the kinds of findings that are a kind of bottleneck too. Any other is Unknown.
var bottlenecks = map[condition.Kind]string{
	condition.NoLeader: cause.Leader, condition.Alarm: cause.Alarm,
	condition.Quota: cause.Capacity, condition.Volume: cause.Capacity,
}

// stopsClients reports whether a finding can stop some clients without any sign in the members' records.
func stopsClients(f condition.Condition) bool {
	return f.Level == condition.Bad || slices.Contains(
		[]condition.Kind{condition.Quota, condition.Volume, condition.Behind, condition.Link, condition.Restarts}, f.Kind)
}

// withFindings returns a with the cluster's findings, which must be sorted.
//
// A problem comes first. An election or a cause that still lasts follows it, unless the problem stops the requests. Any
// other answer becomes evidence. A warning comes first only if no other cause is known.
func withFindings(a report.Advice, found []condition.Condition, members []Member) report.Advice {
	found = slices.CompactFunc(slices.Clone(found), func(f, g condition.Condition) bool { return f.Kind == g.Kind })
	if len(found) == 0 {
		return a
	}
	a.Evidence = slices.Clone(a.Evidence)
	noCause := a.FoundNoLimit() || a.Bottleneck == cause.Unknown && a.Unsure
	switch i := slices.IndexFunc(found, stopsClients); {
	case i >= 0 && (noCause || found[i].Level == condition.Bad):
		a = afterProblem(a, found[i], found, members)
		found = slices.Delete(found, i, i+1)
	case a.FoundNoLimit():
		a, found = afterWarning(a, found[0]), found[1:]
	}
	for _, f := range found {
		a.Evidence = append(a.Evidence, text.Printable(f.Text))
	}
	a.Evidence = append(a.Evidence, "sluice status and the findings of /pipeline name the runbook and its commands.")
	return a
}

// afterWarning puts a warning before an advice that has found no limit. The bottleneck stays.
func afterWarning(a report.Advice, f condition.Condition) report.Advice {
	if a.Concern == "" && !a.Unsure || a.Concern == report.UnfeltDisk && f.Cause == cause.Disk {
		a.Headline = "No finished call was slow."
		a.Summary = a.Headline + " " + checkClients
	}
	a.Finding, a.Summary = f.Kind, strings.TrimSuffix(text.Printable(f.Text), ".")+". "+a.Summary
	return a
}

// afterProblem puts the first of some findings before the advice.
func afterProblem(
	a report.Advice, first condition.Condition, found []condition.Condition, members []Member,
) report.Advice {
	kind := bottlenecks[first.Kind]
	isAlarm := func(f condition.Condition) bool { return f.Kind == condition.Alarm }
	if kind != cause.Leader && slices.ContainsFunc(found, isAlarm) {
		kind = cause.Alarm
	}
	summary := text.Printable(first.Text)
	if kind != cause.Leader && kind != cause.Alarm && !a.FoundNoLimit() && !a.Unsure && !a.Rare &&
		(a.Ended == 0 || a.Bottleneck == cause.Leader) {
		if a.Change.MoveTo != "" { // an election is one more risk, and its target may be the member with the problem
			a.Summary, a.Change.MoveTo = a.Headline, ""
		}
		// A finding can end with an error's text.
		a.Finding, a.Summary = first.Kind, strings.TrimSuffix(summary, ".")+". "+a.Summary
		return a
	}
	if !a.FoundNoLimit() && a.Bottleneck != kind {
		a.Evidence = slices.Insert(a.Evidence, 0, a.Headline)
	}
	problem := report.Advice{
		Bottleneck: cmp.Or(kind, cause.Unknown), Finding: first.Kind, Summary: summary, Evidence: a.Evidence,
		Seconds: a.Seconds, Culprit: a.Culprit,
	}
	if i := slices.IndexFunc(members, func(m Member) bool { return m.ID == first.Member }); i >= 0 {
		// The calls to a member that does not respond are not counted.
		problem.Members, problem.Unsure = []string{members[i].Name}, first.Kind == condition.Unreachable
	}
	return problem
}
