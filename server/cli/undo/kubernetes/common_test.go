package kubernetes

import (
	"fmt"
	"slices"
	"strings"
)

// rows is the output of a revert.
type rows []Note

func (r rows) have(verdict Verdict, text string) bool {
	return slices.ContainsFunc(r, func(n Note) bool {
		return (verdict == "" || n.Verdict == verdict) && strings.Contains(string(n.Key)+": "+n.Reason, text)
	})
}

func (r rows) String() (text string) {
	for _, n := range r {
		text += fmt.Sprintf("\n%s %s: %s", n.Verdict, n.Key, n.Reason)
	}
	return text
}
