// Package manual turns the program's commands into shell completions, a man page and the command reference.
//
// It reads each command's --help, which the command builds from its flag set. No list of flags is kept here.
package manual

import (
	"regexp"
	"slices"
	"strings"
)

// Command is the program, one of its commands or one of their subcommands.
type Command struct {
	Name       string // the last word
	Summary    string
	Text       string // the help without its lists of flags and subcommands
	Flags      []Flag
	Connection []Flag   // the connection flags, if its help lists them apart
	Words      []string // completions of its arguments; files by default
	Commands   []Command
}

// Flag is one entry of a list of flags.
type Flag struct {
	Name, Short string
	Value       string // a placeholder or a quoted default; empty if the flag takes no value
	Help        string
}

var (
	flagLine = regexp.MustCompile(
		`^(?:  |      )(?:-(\w), )?--([\w-]+)(?:\[=true\|false\])?(?: ('.*'$|\S+))?(?: +(.*))?$`)
	commandsHeading = regexp.MustCompile(`^(Available )?Commands.*:$`)
	commandLine     = regexp.MustCompile(`^  (\S+) +(.*)$`)
)

// Read describes a command. help returns the output of --help after the given subcommand, if any.
func Read(name, summary string, help func(subcommand ...string) string) Command {
	c := Parse(name, summary, help())
	for i, sub := range c.Commands {
		c.Commands[i] = Parse(sub.Name, sub.Summary, help(sub.Name))
		c.Commands[i].Commands = nil // it may share its parent's help
	}
	return c
}

// Parse describes a command from its help. Its subcommands have only a name and a summary.
func Parse(name, summary, help string) Command {
	c := Command{Name: name, Summary: summary}
	var prose []string
	for paragraph := range strings.SplitSeq(strings.TrimSpace(help), "\n\n") {
		heading, body, _ := strings.Cut(paragraph, "\n")
		lines := strings.Split(body, "\n")
		switch {
		case commandsHeading.MatchString(heading):
			for _, line := range lines {
				if m := commandLine.FindStringSubmatch(line); m != nil {
					c.Commands = append(c.Commands, Command{Name: m[1], Summary: m[2]})
				}
			}
		case !strings.HasSuffix(heading, ":") || !flagLine.MatchString(lines[0]):
			prose = append(prose, paragraph)
		case strings.HasPrefix(heading, "Connection flags"):
			c.Connection = parseFlags(lines)
		default:
			c.Flags = append(c.Flags, parseFlags(lines)...)
		}
	}
	c.Text = strings.Join(prose, "\n\n")
	return c
}

// parseFlags reads lines that start a flag or continue its description. The first must start one.
func parseFlags(lines []string) (flags []Flag) {
	for _, line := range lines {
		if m := flagLine.FindStringSubmatch(line); m != nil {
			flags = append(flags, Flag{Short: m[1], Name: m[2], Value: m[3], Help: m[4]})
		} else {
			last := &flags[len(flags)-1]
			last.Help = strings.TrimSpace(last.Help + " " + strings.TrimSpace(line))
		}
	}
	return slices.DeleteFunc(flags, func(f Flag) bool { return f.Name == "help" })
}

// String returns the flag as it is typed.
func (f Flag) String() string {
	text := strings.TrimSpace("--" + f.Name + " " + f.Value)
	if f.Short != "" {
		return "-" + f.Short + ", " + text
	}
	return text
}

// connection returns the connection flags, which are the same in all commands that have them.
func (c Command) connection() []Flag {
	for _, sub := range c.Commands {
		if sub.Connection != nil {
			return sub.Connection
		}
	}
	return nil
}
