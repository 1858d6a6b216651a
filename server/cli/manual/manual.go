// Package manual turns the program's commands into shell completions and a man page.
//
// Each command provides the help.Page that it prints for --help. No list of flags is kept here.
package manual

import (
	"strings"

	"sluice/internal/help"
)

// Command is the program, one of its commands or one of their subcommands.
type Command struct {
	Name       string // the last word
	Summary    string
	Text       string // the help without its lists of flags and subcommands
	Flags      []help.Flag
	Connection []help.Flag // the connection flags, if its help lists them apart
	Words      []string    // completions of its arguments; files by default
	Commands   []Command
}

// New describes a command without its subcommands.
func New(name, summary string, page help.Page) Command {
	text := strings.TrimSpace(strings.TrimSpace(page.Text) + "\n\n" + page.Notes)
	return Command{Name: name, Summary: summary, Text: text, Flags: page.Flags, Connection: page.Connection}
}

// ConnectionFlags returns the connection flags, which are the same in all commands that have them.
func (c Command) ConnectionFlags() []help.Flag {
	for _, sub := range c.Commands {
		if sub.Connection != nil {
			return sub.Connection
		}
	}
	return nil
}
