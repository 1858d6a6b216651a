// Package help describes a command as data. The same Page is printed for --help, and becomes the shell completion, the
// man page and the command reference.
package help

import (
	"io"
	"strings"

	"sluice/internal/text"
)

// Page is the help of one command.
type Page struct {
	Text       string // the usage lines and the description
	Commands   []Command
	Flags      []Flag
	Connection []Flag // the connection flags, if they are listed apart
	Notes      string // follows the flags
}

// Command is a subcommand.
type Command struct{ Name, Summary string }

// Flag is one entry of a list of flags.
type Flag struct {
	Name, Short string
	Value       string // a placeholder or a quoted default; empty if the flag takes no value
	Help        string
}

// String returns the flag as it is typed.
func (f Flag) String() string {
	typed := strings.TrimSpace("--" + f.Name + " " + f.Value)
	if f.Short != "" {
		return "-" + f.Short + ", " + typed
	}
	return typed
}

// Recorder is an output that receives a command's Page instead of its text. Commands in public packages can thus
// describe themselves without exporting anything.
type Recorder struct{ Page Page }

// Write discards p.
func (*Recorder) Write(p []byte) (int, error) { return len(p), nil }

// Write prints the page, or hands it to a Recorder.
func Write(out io.Writer, p Page) error {
	if r, ok := out.(*Recorder); ok {
		r.Page = p
		return nil
	}
	_, err := io.WriteString(out, p.String())
	return err
}

// String returns the page as --help prints it.
func (p Page) String() string {
	paragraphs := []string{strings.TrimSpace(p.Text) + "\n"}
	if len(p.Commands) > 0 {
		list := "Commands (each has its own --help):\n"
		for _, c := range p.Commands {
			list += entry(c.Name, c.Summary)
		}
		paragraphs = append(paragraphs, list)
	}
	add := func(heading string, flags []Flag) {
		for _, f := range flags {
			heading += entry(f.String(), f.Help)
		}
		if len(flags) > 0 {
			paragraphs = append(paragraphs, heading)
		}
	}
	add("Flags:\n", p.Flags)
	add("Connection flags (etcdctl's variables, such as ETCDCTL_CACERT, apply where no flag is given):\n", p.Connection)
	if p.Notes != "" {
		paragraphs = append(paragraphs, strings.TrimSpace(p.Notes)+"\n")
	}
	return strings.Join(paragraphs, "\n")
}

func entry(name, description string) string {
	const indent = "                      "
	switch name = "  " + name; {
	case description == "":
		return name + "\n"
	case len(name)+2 > len(indent):
		return name + "\n" + text.Wrap(indent, indent, description)
	}
	return text.Wrap(name+indent[len(name):], indent, description)
}
