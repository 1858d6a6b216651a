package flags

import (
	"fmt"
	"slices"
	"strings"
)

// Scenario is a load that can be chosen by name.
type Scenario[Load any] struct {
	Name, About string
	Load        Load
}

// Select returns the scenarios with the given comma-separated names, each once, or all if there are no names. A name's
// first word selects all that share it. noun is what the error calls a scenario.
func Select[Load any](all []Scenario[Load], names, noun string) (chosen []Scenario[Load], _ error) {
	if names == "" {
		return all, nil
	}
	for name := range strings.FieldsFuncSeq(names, func(r rune) bool { return r == ',' }) {
		var known []string
		found := false
		for _, s := range all {
			known = append(known, s.Name)
			if family, _, _ := strings.Cut(s.Name, "-"); name != s.Name && name != family {
				continue
			}
			found = true
			if !slices.ContainsFunc(chosen, func(c Scenario[Load]) bool { return c.Name == s.Name }) {
				chosen = append(chosen, s)
			}
		}
		if !found {
			return nil, fmt.Errorf("unknown %s %q; choose from %s", noun, name, strings.Join(known, ", "))
		}
	}
	return chosen, nil
}
