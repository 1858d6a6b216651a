package shares

import (
	"cmp"
	"slices"
	"strings"

	"sluice/internal/text"
	"sluice/stages/propose"
)

// Changes says which rules were set and removed between two different values, in a clause of bounded length.
func Changes(old, now string) string {
	before, _ := Parse(old) // both have been in force
	after, _ := Parse(now)
	var changes []string
	for _, s := range after {
		rule := Format([]propose.Share{s})
		if !slices.ContainsFunc(before, func(b propose.Share) bool { return Format([]propose.Share{b}) == rule }) {
			changes = append(changes, "the rule "+rule+" was set")
		}
	}
	for _, s := range before {
		if !slices.ContainsFunc(after, func(a propose.Share) bool { return Subject(a) == Subject(s) }) {
			changes = append(changes, "the rule "+Format([]propose.Share{s})+" was removed")
		}
	}
	const listedMax = 3
	if len(changes) > listedMax {
		changes = append(changes[:listedMax], "more rules were changed")
	}
	for i, change := range changes {
		changes[i] = text.Printable(text.Clip(change))
	}
	return cmp.Or(strings.Join(changes, "; "), "the rules were reordered")
}
