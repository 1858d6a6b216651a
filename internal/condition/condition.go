// Package condition is the path from a fault to the operator.
//
// A component reports a Condition to its member's Set. The member's list travels unchanged to its peers,
// /pipeline.json, the page and sluice status, and the gauge sluice_condition exports it for the alerts. The table in
// kinds.go declares each Kind. A condition carries its own text and runbook, so a member or command that does not know
// its kind still shows it.
//
// # Adding a finding
//
//  1. Declare its kind in kinds.go, and give it a section in docs/runbooks.md.
//  2. Call Report or Probe on the member's [Set]: env.Conditions in a worker, d.conditions in the daemon.
//  3. Add a row to tests/browser/faults_test.go, with the alert SluiceWarning or SluiceProblem.
//  4. Run go generate ./server/daemon.
package condition

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Level is the severity of a condition.
type Level string

// The levels.
const (
	Warn Level = "warn"
	Bad  Level = "bad"
	// Info is the level of a notice, which is kept apart from the findings.
	Info Level = "notice"
)

// Runbooks precedes the anchor of a runbook.
const Runbooks = "docs/runbooks.md#"

// placeholder stands for the member's name in a text, because most components do not know it.
const placeholder = "{member}"

// Condition is one thing that needs attention. Its JSON keys are a peer protocol. Its texts contain member names as
// they are, so whoever shows them must escape them.
type Condition struct {
	Level    Level    `json:"level"`
	Kind     Kind     `json:"kind"`
	Member   string   `json:"member,omitempty"` // hexadecimal ID; empty if it is about the whole cluster
	Peer     string   `json:"peer,omitempty"`   // likewise, of the other end of a link
	Text     string   `json:"text"`
	Cause    string   `json:"cause,omitempty"`    // a constant of package cause, if it explains delays
	Commands []string `json:"commands,omitempty"` // for a POSIX shell, in order
	Runbook  string   `json:"runbook,omitempty"`  // a section of the manual
	Rank     int64    `json:"rank,omitempty"`     // orders conditions of one kind, the highest first

	private string
}

// Warn returns a warning with the kind's runbook. In the text, {member} stands for the member's name. A text without
// it is about the whole cluster, and is shown once if several members report the same text.
func (k Kind) Warn(format string, args ...any) Condition { return k.At(Warn, format, args...) }

// Bad is like Warn, for a problem that affects clients or is about to.
func (k Kind) Bad(format string, args ...any) Condition { return k.At(Bad, format, args...) }

// At is like Warn, for any level.
func (k Kind) At(level Level, format string, args ...any) Condition {
	c := Condition{Level: level, Kind: k, Text: fmt.Sprintf(format, args...)}
	if i := k.rank(); i < len(table) {
		c.Runbook = Runbooks + table[i].Runbook
	}
	return c
}

// See returns c with another section of the runbooks than that of its kind.
func (c Condition) See(anchor string) Condition {
	c.Runbook = Runbooks + anchor
	return c
}

// Run returns c with further commands for the operator.
func (c Condition) Run(commands ...string) Condition {
	c.Commands = slices.Concat(c.Commands, commands)
	return c
}

// Private returns c with a further sentence that may name keys. That sentence is never encoded: only Reveal shows it.
func (c Condition) Private(format string, args ...any) Condition {
	c.private = fmt.Sprintf(format, args...)
	return c
}

// Reveal returns c with its private sentence at the end of its text, for a reader who may see key names.
func (c Condition) Reveal() Condition {
	if c.private != "" {
		c.Text, c.private = c.Text+" "+c.private, ""
	}
	return c
}

// Ranked returns c with the rank of a delay, so that the longest one comes first.
func (c Condition) Ranked(delay time.Duration) Condition {
	c.Rank = delay.Microseconds()
	return c
}

// Joins reports whether c is about the link between two members.
func (c Condition) Joins(a, b string) bool {
	return c.Peer != "" && (c.Member == a && c.Peer == b || c.Member == b && c.Peer == a)
}

// Repeats reports whether two conditions state the same fact.
func (c Condition) Repeats(other Condition) bool {
	return c.Kind == other.Kind && (c.Text == other.Text || c.Joins(other.Member, other.Peer))
}

// If returns a list that has c if it holds.
func If(holds bool, c Condition) []Condition {
	if !holds {
		return nil
	}
	return []Condition{c}
}

// About returns the conditions with the member filled in, except for those that are about the whole cluster. A member
// has no name until it has started. The result is never nil.
func About(id, name string, list ...Condition) []Condition {
	out := append([]Condition{}, list...)
	for i, c := range out {
		if before, after, ok := strings.Cut(c.Text, placeholder); ok {
			out[i].Member, out[i].Text = id, before+cmp.Or(name, id)+after
		}
	}
	return out
}

// Sort puts the most serious conditions first, and causes before their symptoms. Unknown kinds end their level.
func Sort(list []Condition) {
	slices.SortStableFunc(list, func(a, b Condition) int {
		return cmp.Or(
			cmp.Compare(a.Level, b.Level), // "bad" sorts before "warn"
			cmp.Compare(a.Kind.rank(), b.Kind.rank()),
			cmp.Compare(b.Rank, a.Rank),
		)
	})
}
