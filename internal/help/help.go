// Package help lays out the help of a cobra command. The man page and the command reference use the same entries.
//
// cobra's default layout does not wrap lines. Its templates are no alternative, because text/template makes the linker
// keep every exported method of the program.
package help

import (
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"sluice/internal/text"
)

const (
	// Notes is the annotation of a command that holds the text below its flags.
	Notes = "notes"
	// Connection is the annotation that puts a flag into the separate list of connection flags.
	Connection = "connection"
)

// Entry is a subcommand or a flag as it is typed, with its description.
type Entry struct{ Name, Summary string }

// Commands lists the visible subcommands of cmd.
func Commands(cmd *cobra.Command) (entries []Entry) {
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			entries = append(entries, Entry{sub.Name(), sub.Short})
		}
	}
	return entries
}

// Flags lists the visible flags except --help, in the order of their definition.
func Flags(set *pflag.FlagSet) (own, connection []Entry) {
	unsorted := *set
	unsorted.SortFlags = false
	unsorted.VisitAll(func(f *pflag.Flag) {
		switch _, isConnection := f.Annotations[Connection]; {
		case f.Hidden || f.Name == "help":
		case isConnection:
			connection = append(connection, flagEntry(f))
		default:
			own = append(own, flagEntry(f))
		}
	})
	return own, connection
}

// flagEntry describes a flag. The word in backquotes in its usage text is the placeholder for its value.
func flagEntry(f *pflag.Flag) Entry {
	placeholder, usage := pflag.UnquoteUsage(f)
	name := "--" + f.Name
	if f.Shorthand != "" {
		name = "-" + f.Shorthand + ", " + name
	}
	if f.NoOptDefVal == "" {
		name += " " + strings.ToUpper(placeholder)
	}
	switch {
	case slices.Contains([]string{"", "0", "0s", "false", "[]"}, f.DefValue):
	case f.Value.Type() == "string":
		usage += " (default " + strconv.Quote(f.DefValue) + ")"
	default:
		usage += " (default " + f.DefValue + ")"
	}
	return Entry{name, usage}
}

// Format returns the text that --help prints for cmd and its subcommands. cmd.Long begins with the usage lines.
func Format(cmd *cobra.Command, subcommands []Entry) string {
	own, connection := Flags(cmd.Flags())
	page := cmd.Long + "\n" + list("Commands (each has its own --help):", subcommands) + list("Flags:", own) +
		list("Connection flags (etcdctl's variables, such as ETCDCTL_CACERT, apply where no flag is given):",
			connection)
	if notes := cmd.Annotations[Notes]; notes != "" {
		page += "\n" + notes + "\n"
	}
	return page
}

func list(heading string, entries []Entry) string {
	if len(entries) == 0 {
		return ""
	}
	const indent = "                      "
	out := "\n" + heading + "\n"
	for _, e := range entries {
		if name := "  " + e.Name; len(name)+2 > len(indent) {
			out += name + "\n" + text.Wrap(indent, indent, e.Summary)
		} else {
			out += text.Wrap(name+indent[len(name):], indent, e.Summary)
		}
	}
	return out
}
