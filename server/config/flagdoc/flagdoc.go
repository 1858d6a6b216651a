// Package flagdoc describes the flags and feature gates of a member, for its help, its errors and the manual.
package flagdoc

import (
	"fmt"
	"strings"

	"sluice/internal/help"
	"sluice/runtime/settings"
)

// Usage follows every parse error.
const Usage = `Usage:

  sluice [flags]
    Start a member. Open /pipeline on a client URL for a live view of its stages and queues.

  sluice --version
    Print the version and exit.

  sluice -h | --help
    Print all flags and exit.

  sluice --config-file FILE
    Start a member from a YAML or JSON file. Other flags and environment variables are ignored.

  sluice --check-config [flags]
    Print the given settings, check the files that are named, and exit. --check-config=all also prints the defaults.
`

// Footer follows the list of flags.
const Footer = `Unsafe flags break the guarantees of the consensus protocol. Use them with care.

Every flag has an environment variable: --data-dir is ETCD_DATA_DIR. Write sizes as 65536 or 256MiB,
and durations as 50ms or 1m30s. 'sluice tune' changes tunable settings while the member runs.

`

const helpColumns = 100

// FlagsHelp lists every flag by group, in etcd's layout.
func FlagsHelp() string {
	var b strings.Builder
	for _, group := range settings.Table() {
		fmt.Fprintf(&b, "%s:\n", GroupTitle(group))
		for _, s := range group.Specs {
			if s.FileOnly {
				continue
			}
			fmt.Fprintf(&b, "  --%s '%s'\n%s", s.Name, DefaultText(s), wrap("    ", Describe(s)))
			if s.Type != settings.GateList {
				continue
			}
			for _, g := range Gates {
				b.WriteString("    " + g.synopsis() + "\n" + wrap("      ", g.Describe()))
			}
		}
		b.WriteString("\n")
	}
	return b.String() + Footer
}

// Entries lists the same flags for the man page.
func Entries() (entries []help.Entry) {
	for s := range settings.All() {
		e := help.Entry{Name: "--" + s.Name + " '" + DefaultText(s) + "'", Summary: Describe(s)}
		if s.Type == settings.GateList {
			for _, g := range Gates {
				e.Summary += " " + g.synopsis() + " " + g.Describe()
			}
		}
		if !s.FileOnly {
			entries = append(entries, e)
		}
	}
	return entries
}

func (g Gate) synopsis() string {
	return fmt.Sprintf("%s=true|false (%s - default=%t)", g.Name, g.Stage, g.Enabled)
}

// GroupTitle returns a group's heading.
func GroupTitle(g settings.Group) string {
	if g.Extension {
		return g.Title + " (Sluice only)"
	}
	return g.Title
}

// DefaultText returns a setting's default as it is typed.
func DefaultText(s settings.Spec) string {
	switch {
	case s.Default == "" && s.Type == settings.Bool:
		return "false"
	case s.Default == "" && s.Type.Numeric():
		return s.Type.Format(0)
	}
	return s.Default
}

// Describe returns a setting's help, followed by the other facts of its table entry.
func Describe(s settings.Spec) string {
	if s.NoEffect != "" {
		return s.Help + " No effect: " + s.NoEffect + "."
	}
	text := s.Help
	if s.Type.Scale() != 1 {
		text += " A bare number is in " + string(s.Type) + "."
	}
	if values := ValidValues(s); values != "" {
		text += " Values: " + values + "."
	}
	if s.ZeroIsDefault {
		text += " At start-up, 0 selects the default."
	}
	if s.Requires != "" {
		text += " Requires " + Requirement(s) + "."
	}
	if s.Secret {
		text += " Secret."
	}
	if s.Shared {
		text += " Same on all members."
	}
	if s.Tunable {
		text += " Tunable."
	}
	return text
}

// ValidValues describes a setting's bounds or choices. It is empty if there are none.
func ValidValues(s settings.Spec) string {
	switch {
	case s.Min != "" && s.Max != "":
		return s.Min + " to " + s.Max
	case s.Min != "":
		return ">=" + s.Min
	case s.Max != "":
		return "<=" + s.Max
	}
	return strings.Join(s.Choices, " or ")
}

// Requirement spells Spec.Requires as a flag.
func Requirement(s settings.Spec) string {
	if _, ok := settings.Lookup(s.Requires); ok {
		return "--" + s.Requires
	}
	return "--feature-gates=" + s.Requires + "=true"
}

func wrap(indent, text string) string {
	var lines []string
	for _, word := range strings.Fields(text) {
		if last := len(lines) - 1; last >= 0 && len(lines[last])+1+len(word) <= helpColumns {
			lines[last] += " " + word
		} else {
			lines = append(lines, indent+word)
		}
	}
	return strings.Join(lines, "\n") + "\n"
}
