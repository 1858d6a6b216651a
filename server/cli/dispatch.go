package cli

import (
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/agnivade/levenshtein"

	"sluice/server/access/redact"
	"sluice/server/cli/manual"
	"sluice/server/config"
)

const (
	helpVerb    = "help"
	versionVerb = "version"
	// introduction begins the help.
	introduction = "Sluice is " + programSummary + "."
	// typosMax is the edit distance up to which a command is suggested.
	typosMax = 2
)

// runCommand runs the subcommand that in.Args[1] names.
func runCommand(in Invocation, commands []Command) (code int, received os.Signal) {
	program, name := in.Args[0], in.Args[1]
	switch i := slices.IndexFunc(commands, func(c Command) bool { return c.Name == name }); {
	case i >= 0:
		return commands[i].Run(in)
	case name == manual.CompleteVerb:
		return complete(in, commands)
	case name == helpVerb && slices.Equal(in.Args[2:], []string{"--man"}):
		_, _ = io.WriteString(in.Stdout, describe(commands).Man(config.Own))
		return 0, nil
	case name == versionVerb:
		_, _ = io.WriteString(in.Stdout, config.Parse(config.Input{Args: []string{program, "--version"}}).Stdout)
		return 0, nil
	case name != helpVerb:
		_, _ = io.WriteString(in.Stderr, unknownCommand(in.Args, commands))
		return 1, nil
	case len(in.Args) > 2 && in.Args[2] != helpVerb && in.Args[2] != versionVerb && !isFlag(in.Args[2]):
		in.Args = slices.Concat([]string{program}, in.Args[2:], []string{"--help"})
		return runCommand(in, commands)
	}
	usage := config.Parse(config.Input{Args: []string{program, "--help"}}).Stderr
	_, _ = io.WriteString(in.Stdout, introduction+" Without a command, it runs a member.\n\n"+
		commandUsage(commands)+usage)
	return 0, nil
}

func isFlag(arg string) bool { return len(arg) > 0 && arg[0] == '-' }

// unknownCommand returns the error for args[1]. It starts with etcd's text, which scripts may match.
func unknownCommand(args []string, commands []Command) string {
	names := []string{helpVerb, versionVerb}
	for _, c := range commands {
		names = append(names, c.Name)
	}
	distance := func(name string) int { return levenshtein.ComputeDistance(args[1], name) }
	text := fmt.Sprintf("%q is not a valid flag or command.", redact.Text(redact.Args(args)[1]))
	nearest := slices.MinFunc(names, func(a, b string) int { return distance(a) - distance(b) })
	if distance(nearest) <= typosMax {
		text += " Did you mean sluice " + nearest + "?"
	}
	return text + "\nsluice help lists the commands.\n"
}

func commandUsage(commands []Command) string {
	text := "Commands (each has its own --help; sluice help --man prints the man page):\n\n"
	for _, c := range commands {
		text += fmt.Sprintf("  sluice %s\n    %s\n", c.Name, c.Summary)
	}
	return text + "\n"
}
