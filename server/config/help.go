package config

import (
	"fmt"
	"strings"

	"sluice/runtime/settings"
)

// usage follows every parse error.
const usage = `Usage:

  sluice [flags]
    Start a member. Open /pipeline on a client URL for a live view of its stages and queues.

  sluice --version
    Print the version and exit.

  sluice -h | --help
    Print all flags and exit.

  sluice --config-file FILE
    Start a member from a YAML or JSON file. Other flags and environment variables are ignored.

  sluice --check-config [flags]
    Print each setting with its origin, check the files that are named, and exit without starting.
`

const helpFooter = `Unsafe flags break the guarantees of the consensus protocol. Use them with care.

Every flag has an environment variable: --data-dir is ETCD_DATA_DIR. Write sizes as 65536 or 256MiB,
and durations as 50ms or 1m30s. 'sluice tune' changes tunable settings while the member runs.

`

const helpColumns = 100

// flagsHelp lists every flag by group, in etcd's layout.
func flagsHelp() string {
	var b strings.Builder
	for _, group := range settings.Table() {
		fmt.Fprintf(&b, "%s:\n", groupTitle(group))
		for _, s := range group.Specs {
			if s.FileOnly {
				continue
			}
			fmt.Fprintf(&b, "  --%s '%s'\n%s", s.Name, defaultText(s), wrap("    ", describe(s)))
			if s.Type != settings.GateList {
				continue
			}
			for _, g := range gateSpecs {
				fmt.Fprintf(&b, "    %s=true|false (%s - default=%t)\n", g.Name, g.Stage, g.Enabled)
				b.WriteString(wrap("      ", g.describe()))
			}
		}
		b.WriteString("\n")
	}
	return b.String() + helpFooter
}

func groupTitle(g settings.Group) string {
	if g.Extension {
		return g.Title + " (Sluice only)"
	}
	return g.Title
}

func defaultText(s settings.Spec) string {
	switch {
	case s.Default == "" && s.Type == settings.Bool:
		return "false"
	case s.Default == "" && s.Type.Numeric():
		return s.Type.Format(0)
	}
	return s.Default
}

// describe returns a setting's help, followed by the other facts of its table entry.
func describe(s settings.Spec) string {
	if s.NoEffect != "" {
		return s.Help + " No effect: " + s.NoEffect + "."
	}
	text := s.Help
	if s.Type.Scale() != 1 {
		text += " A bare number is in " + string(s.Type) + "."
	}
	if values := validValues(s); values != "" {
		text += " Values: " + values + "."
	}
	if s.ZeroIsDefault {
		text += " At start-up, 0 selects the default."
	}
	if s.Requires != "" {
		text += " Requires " + requirement(s) + "."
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
