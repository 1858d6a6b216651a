package advice

import (
	"slices"

	"sluice/internal/condition"
	"sluice/internal/text"
	"sluice/server/internal/findings"
)

// The kinds of bottleneck that come from the findings and not from the load.
const (
	Alarm    Bottleneck = "alarm"    // an alarm rejects requests
	Capacity Bottleneck = "capacity" // a database or volume is nearly full
)

// WithCapacity returns a with the findings about alarms and space. An alarm replaces any advice but that on a missing
// leader. A lack of space replaces advice that has found no limit, and is otherwise added to the evidence. A stage
// that hangs is treated likewise, because the record does not count in-flight calls.
func (a Advice) WithCapacity(found []findings.Finding) Advice {
	found = slices.DeleteFunc(slices.Clone(found), func(f findings.Finding) bool {
		return f.Kind != condition.Alarm && f.Kind != condition.Quota && f.Kind != condition.Volume &&
			(f.Kind != condition.Slow || f.Level != condition.Bad)
	})
	if len(found) == 0 {
		return a
	}
	alarm := slices.IndexFunc(found, func(f findings.Finding) bool {
		return f.Kind == condition.Alarm && f.Level == condition.Bad
	})
	lead := func(kind Bottleneck, i int) {
		a = Advice{Bottleneck: kind, Summary: text.Printable(found[i].Text), Seconds: a.Seconds}
		found = slices.Delete(found, i, i+1)
	}
	switch {
	case alarm >= 0 && a.Bottleneck != Leader:
		lead(Alarm, alarm)
	case a.Bottleneck != Idle && a.Bottleneck != Clients && (a.Bottleneck != Unknown || !a.Unsure):
	case found[0].Kind == condition.Slow:
		lead(Unknown, 0)
	default:
		lead(Capacity, 0)
	}
	a.Evidence = slices.Clone(a.Evidence)
	for _, f := range found {
		a.Evidence = append(a.Evidence, text.Printable(f.Text))
	}
	a.Evidence = append(a.Evidence, "sluice status and the findings of /pipeline name the runbook and its commands.")
	return a
}
