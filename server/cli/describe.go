package cli

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"sluice/internal/help"
	"sluice/runtime/settings"
	"sluice/server/cli/manual"
	"sluice/server/cli/tune"
	"sluice/server/config/flagdoc"
	"sluice/server/logging"
)

const (
	programName    = "sluice"
	programSummary = "a consistent key-value store that replaces etcd"
	completionVerb = "completion"
)

const completionHelp = `Usage: sluice completion bash|zsh|fish

Prints a script that completes commands, flags and the names of tunable settings. To load it, put
one of these lines in the shell's start-up file:

  source <(sluice completion bash)    # needs the package bash-completion
  source <(sluice completion zsh)     # after compinit
  sluice completion fish | source
`

func runCompletion(args []string, stdout, stderr io.Writer) int {
	err := fmt.Errorf("expected one of %s", strings.Join(manual.Shells, ", "))
	if slices.ContainsFunc(args, func(arg string) bool { return arg == "--help" || arg == "-h" }) {
		err = help.Write(stdout, help.Page{Text: completionHelp})
	} else if len(args) == 1 {
		err = manual.WriteScript(stdout, programName, args[0])
	}
	if err != nil {
		_, _ = fmt.Fprintf(stderr, "sluice completion: %v; see sluice completion --help\n", err)
		return 2
	}
	return 0
}

// Describe returns the program with the built-in and the extra subcommands, from which its manual is generated.
func Describe(extra ...Command) manual.Command { return describe(allCommands(extra)) }

// Help returns the flags and the description of the command, or of one of its subcommands.
func (c Command) Help(subcommand ...string) help.Page {
	var out help.Recorder
	c.Run(Invocation{
		Args:    slices.Concat([]string{programName, c.Name}, subcommand, []string{"--help"}),
		Streams: logging.Streams{Stdout: &out, Stderr: io.Discard},
	})
	return out.Page
}

func describe(commands []Command) manual.Command {
	program := manual.New(programName, programSummary, flagdoc.Page())
	for _, c := range commands {
		page := c.Help()
		described := manual.New(c.Name, c.Summary, page)
		for _, sub := range page.Commands {
			described.Commands = append(described.Commands, manual.New(sub.Name, sub.Summary, c.Help(sub.Name)))
		}
		switch c.Name {
		case completionVerb:
			described.Words = manual.Shells
		case tune.Verb:
			described.Words = tunableSettings()
		}
		program.Commands = append(program.Commands, described)
	}
	return program
}

func tunableSettings() (names []string) {
	for _, group := range settings.Table() {
		for _, s := range group.Specs {
			if s.Tunable {
				names = append(names, s.Name)
			}
		}
	}
	return names
}

// complete answers a completion script.
func complete(in Invocation, commands []Command) (code int, received os.Signal) {
	program := describe(commands)
	program.Commands = append(program.Commands, manual.Command{Name: versionVerb, Summary: "Print the version."})
	program.Flags = append(program.Flags, help.Flag{Name: "version", Help: "Print the version"},
		help.Flag{Name: "config-file", Value: "FILE", Help: "Start a member from a YAML or JSON file"})
	if program.Complete(in.Stdout, in.Args[2:]) != nil {
		return 1, nil
	}
	return 0, nil
}
