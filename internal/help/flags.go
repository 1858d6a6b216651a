package help

import (
	"flag"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
)

// OfFlag describes a flag of the standard library.
func OfFlag(f *flag.Flag) Flag {
	value, usage := flag.UnquoteUsage(f)
	return Flag{Name: f.Name, Value: strings.ToUpper(value), Help: withDefault(usage, f.DefValue)}
}

// OfPFlags describes the visible flags of a set, except --help.
func OfPFlags(set *pflag.FlagSet) (flags []Flag) {
	set.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" {
			return
		}
		value, usage := pflag.UnquoteUsage(f)
		if f.NoOptDefVal != "" {
			value = ""
		}
		preset := f.DefValue
		if f.Value.Type() == "string" && preset != "" {
			preset = strconv.Quote(preset)
		}
		flags = append(flags, Flag{f.Name, f.Shorthand, strings.ToUpper(value), withDefault(usage, preset)})
	})
	return flags
}

func withDefault(usage, value string) string {
	if slices.Contains([]string{"", "0", "0s", "false", "[]"}, value) {
		return usage
	}
	return usage + " (default " + value + ")"
}
