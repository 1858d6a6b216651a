package advice

import (
	"fmt"
	"strings"

	"sluice/server/internal/textfmt"
)

// WithCommand returns a with the command that makes its change, if it has one. flags select the members.
func (a Advice) WithCommand(flags []string) Advice {
	a.Command = ""
	if a.Recommended != "" {
		a.Command = Command(flags, a.Setting+"="+a.Recommended)
	}
	return a
}

// Command returns a sluice tune command line, quoted for a POSIX shell.
func Command(flags []string, changes ...string) string {
	words := []string{"sluice", "tune"}
	for _, list := range [][]string{flags, changes} {
		for _, word := range list {
			words = append(words, textfmt.Quote(word))
		}
	}
	return strings.Join(words, " ")
}

// Text formats the advice for a terminal. Only the command, which is never wrapped, can exceed 100 columns.
func (a Advice) Text() string {
	text := textfmt.Wrap("Advice: ", "  ", a.Summary)
	for _, line := range a.Evidence {
		text += textfmt.Wrap("  - ", "    ", line)
	}
	if a.Command != "" {
		text += "Run:\n  " + a.Command + "\n"
	}
	return text
}

func duration(seconds float64) string {
	switch {
	case seconds < 1e-3:
		return fmt.Sprintf("%.0f µs", seconds*1e6)
	case seconds < 1:
		return fmt.Sprintf("%.1f ms", seconds*1e3)
	}
	return fmt.Sprintf("%.1f s", seconds)
}

func percent(share float64) string { return fmt.Sprintf("%.0f%%", 100*min(share, 1)) }
