package advice

import (
	"cmp"
	"slices"
	"strings"

	"sluice/internal/condition"
	"sluice/internal/text"
	"sluice/server/diagnosis/findings"
)

// The kinds of bottleneck that come from the findings and not from the load.
const (
	Alarm    Bottleneck = "alarm"    // an alarm rejects requests
	Capacity Bottleneck = "capacity" // a database or volume is nearly full
)

// bottlenecks has the kinds of findings that are a kind of bottleneck too. Any other is Unknown.
var bottlenecks = map[condition.Kind]Bottleneck{
	condition.NoLeader: Leader, condition.Alarm: Alarm, condition.Quota: Capacity, condition.Volume: Capacity,
}

// stopsClients reports whether a finding can stop some clients without any sign in the members' records.
func stopsClients(f findings.Finding) bool {
	return f.Level == condition.Bad || slices.Contains(
		[]condition.Kind{condition.Quota, condition.Volume, condition.Behind, condition.Link, condition.Restarts}, f.Kind)
}

// WithCapacity returns a with the cluster's findings, which must be sorted.
//
// A problem comes first. An election or a cause that still lasts follows it, unless the problem stops the requests. Any
// other answer becomes evidence. A warning comes first only if no other cause is known.
func (a Advice) WithCapacity(found []findings.Finding) Advice {
	found = slices.CompactFunc(slices.Clone(found), func(f, g findings.Finding) bool { return f.Kind == g.Kind })
	if len(found) == 0 {
		return a
	}
	a.Evidence = slices.Clone(a.Evidence)
	noCause := a.foundNoLimit() || a.Bottleneck == Unknown && a.Unsure
	switch i := slices.IndexFunc(found, stopsClients); {
	case i >= 0 && (noCause || found[i].Level == condition.Bad):
		a = a.after(found[i], found)
		found = slices.Delete(found, i, i+1)
	case a.foundNoLimit():
		a, found = a.afterWarning(found[0]), found[1:]
	}
	for _, f := range found {
		a.Evidence = append(a.Evidence, text.Printable(f.Text))
	}
	a.Evidence = append(a.Evidence, "sluice status and the findings of /pipeline name the runbook and its commands.")
	return a
}

func (a Advice) foundNoLimit() bool { return a.Bottleneck == Idle || a.Bottleneck == Clients }

// afterWarning puts a warning before an advice that has found no limit. The bottleneck stays.
func (a Advice) afterWarning(f findings.Finding) Advice {
	if a.Concern == "" && !a.Unsure || a.Concern == UnfeltDisk && strings.HasSuffix(f.Text, findings.DiskRisk) {
		a.Headline = "No finished call was slow."
		a.Summary = a.Headline + " " + checkClients
	}
	a.Finding, a.Summary = f.Kind, strings.TrimSuffix(text.Printable(f.Text), ".")+". "+a.Summary
	return a
}

// after puts the first of some findings before the advice.
func (a Advice) after(first findings.Finding, found []findings.Finding) Advice {
	kind := bottlenecks[first.Kind]
	if kind != Leader && slices.ContainsFunc(found, func(f findings.Finding) bool { return f.Kind == condition.Alarm }) {
		kind = Alarm
	}
	summary := text.Printable(first.Text)
	if kind != Leader && kind != Alarm && !a.foundNoLimit() && !a.Unsure && !a.rare &&
		(a.Ended == 0 || a.Bottleneck == Leader) {
		if a.moveTo != "" { // an election is one more risk, and its target may be the member with the problem
			a.Summary, a.moveTo = a.Headline, ""
		}
		// A finding can end with an error's text.
		a.Finding, a.Summary = first.Kind, strings.TrimSuffix(summary, ".")+". "+a.Summary
		return a
	}
	if !a.foundNoLimit() && a.Bottleneck != kind {
		a.Evidence = slices.Insert(a.Evidence, 0, a.Headline)
	}
	problem := Advice{
		Bottleneck: cmp.Or(kind, Unknown), Finding: first.Kind, Summary: summary, Evidence: a.Evidence,
		Seconds: a.Seconds, Culprit: a.Culprit,
	}
	if i := slices.IndexFunc(a.named, func(m namedMember) bool { return m.id == first.Member }); i >= 0 {
		// The calls to a member that does not respond are not counted.
		problem.Members, problem.Unsure = []string{a.named[i].name}, first.Kind == condition.Unreachable
	}
	return problem
}
