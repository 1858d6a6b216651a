package rules

import (
	"fmt"
	"slices"
	"strings"

	"sluice/internal/calls"
	"sluice/internal/cause"
	"sluice/server/report"
)

// diagnosis is what a rule has decided. Only write turns it into a summary.
type diagnosis struct {
	kind    string
	members []string
	fact    fact
	cure    string  // whole sentences; empty unless the evidence shows that it would help
	age     float64 // of a cause that has ended
	unsure  bool
	doubt   string // why, unless the fact says so
	concern string
	restart bool // the cause is a member's restart
	rare    bool // the cause has delayed only a few calls

	evidence []string
	culprit  string // the line of evidence about the most expensive calls

	client, prefix       string // see Advice
	setting, recommended string
	change               report.Change
}

// fact is a clause in the form of fmt's arguments. It does not begin with a capital letter.
type fact struct {
	format string
	args   []any
}

// verb is an argument of a fact, whose tense depends on whether the cause has ended.
type verb struct{ present, past string }

var (
	is   = verb{"is", "was"}
	are  = verb{"are", "were"}
	wait = verb{"wait", "waited"}
)

func stating(format string, args ...any) fact { return fact{format, args} }

func (d *diagnosis) note(format string, args ...any) {
	d.evidence = append(d.evidence, fmt.Sprintf(format, args...))
}

func (d *diagnosis) foundNoLimit() bool { return d.kind == cause.Idle || d.kind == cause.Clients }

// setAge notes that a cause has ended, unless its next calls could still be in flight.
func (d *diagnosis) setAge(age, longestCall float64) {
	d.age = 0
	if age > max(endedAfter, longestCall+1) {
		d.age = age
	}
}

// doubts makes d unsure. The first reason stays.
func (d *diagnosis) doubts(format string, args ...any) {
	if !d.unsure {
		d.unsure, d.doubt = true, fmt.Sprintf(format+"; ", args...)
	}
}

// title returns the headline without the age of the cause.
func (d diagnosis) title() string {
	d.age = 0
	return d.write().Headline
}

// write returns the advice for a diagnosis.
func (d diagnosis) write() report.Advice {
	format, args := d.fact.format, slices.Clone(d.fact.args)
	for i, arg := range args {
		if v, isVerb := arg.(verb); isVerb && d.age > 0 {
			args[i] = v.past
		} else if isVerb {
			args[i] = v.present
		}
	}
	var opening, ending string
	switch {
	case d.unsure:
		opening = "Not sure: " + d.doubt
	case d.rare:
		opening = "For a few calls only, "
	case format[0] != '%': // a name keeps its spelling
		format = strings.ToUpper(format[:1]) + format[1:]
	}
	if d.age > 0 {
		ending = ", " + calls.Ago(d.age)
	}
	headline := opening + fmt.Sprintf(format, args...) + ending + "."
	return report.Advice{
		Bottleneck: d.kind, Headline: headline, Summary: strings.TrimSpace(headline + " " + d.cure),
		Evidence: append([]string{}, d.evidence...), Culprit: d.culprit, Members: d.members, Unsure: d.unsure,
		Ended: d.age, Setting: d.setting, Recommended: d.recommended, Concern: d.concern,
		Client: d.client, Prefix: d.prefix,
		Rare: d.rare, Change: d.change,
	}
}
