package advice

import (
	"cmp"
	"slices"
	"strings"

	"sluice/internal/condition"
	"sluice/internal/text"
	"sluice/server/internal/findings"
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

// warnings lists the findings that can stop some clients without any sign in the members' records.
var warnings = []condition.Kind{condition.Quota, condition.Volume, condition.Behind, condition.Link}

// WithCapacity returns a with the cluster's findings, which must be sorted.
//
// A problem comes first. An election or a cause that still lasts follows it, unless the problem stops the requests. Any
// other answer becomes evidence. One of the warnings comes first only if no other cause is known.
func (a Advice) WithCapacity(found []findings.Finding) Advice {
	found = slices.DeleteFunc(slices.Clone(found), func(f findings.Finding) bool {
		return f.Level != condition.Bad && !slices.Contains(warnings, f.Kind)
	})
	found = slices.CompactFunc(found, func(f, g findings.Finding) bool { return f.Kind == g.Kind })
	if len(found) == 0 {
		return a
	}
	a.Evidence = slices.Clone(a.Evidence)
	if found[0].Level == condition.Bad || a.foundNoLimit() || a.Bottleneck == Unknown && a.Unsure {
		a, found = a.after(found[0], found), found[1:]
	}
	for _, f := range found {
		a.Evidence = append(a.Evidence, text.Printable(f.Text))
	}
	a.Evidence = append(a.Evidence, "sluice status and the findings of /pipeline name the runbook and its commands.")
	return a
}

func (a Advice) foundNoLimit() bool { return a.Bottleneck == Idle || a.Bottleneck == Clients }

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
