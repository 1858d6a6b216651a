package cli

import (
	"context"
	"io"
	"os"
	"slices"

	"sluice/server/cli/archive"
	"sluice/server/cli/doctor"
	"sluice/server/cli/gateway"
	"sluice/server/cli/restore"
	"sluice/server/cli/tune"
	"sluice/server/cli/undo"
	"sluice/server/daemon"
	"sluice/server/features"
	"sluice/server/proxy"
)

// Command is a subcommand.
type Command struct {
	Name    string
	Summary string // one line for the usage text
	// Run returns the exit code, or the signal that stopped the command, which Main then raises again.
	Run func(Invocation) (code int, received os.Signal)
}

// Tool returns a subcommand that handles signals itself. run gets the arguments after the name, and returns the exit
// code.
func Tool(name, summary string, run func(args []string, stdout, stderr io.Writer) int) Command {
	return Command{name, summary, func(in Invocation) (int, os.Signal) {
		return run(in.Args[2:], in.Stdout, in.Stderr), nil
	}}
}

// withEnviron returns a subcommand that also gets the environment.
func withEnviron(name, summary string, run func(context.Context, []string, []string, io.Writer, io.Writer) int) Command {
	return Command{name, summary, func(in Invocation) (int, os.Signal) {
		return run(context.Background(), in.Args[2:], in.Environ, in.Stdout, in.Stderr), nil
	}}
}

// allCommands returns the subcommands in the order of the help. The extra ones are first, because a newcomer starts
// with sluice local.
func allCommands(extra []Command) []Command { return slices.Concat(extra, builtinCommands()) }

func builtinCommands() []Command {
	commands := []Command{withEnviron(tune.Verb, "Show or change the settings of a running member.", tune.Run)}
	for _, f := range features.All() {
		for _, c := range f.Commands {
			commands = append(commands, withEnviron(c.Name, c.Summary, c.Run))
		}
	}
	return append(commands, []Command{
		withinMemoryLimit(Command{undo.HistoryVerb, undo.HistorySummary, func(in Invocation) (int, os.Signal) {
			return undo.History(in.Args[2:], in.Environ, in.Stdout, in.Stderr), nil
		}}),
		withinMemoryLimit(Command{undo.RevertVerb, undo.RevertSummary, func(in Invocation) (int, os.Signal) {
			return undo.Revert(in.Args[2:], in.Environ, in.Stdout, in.Stderr), nil
		}}),
		withEnviron(doctor.Verb, "Check the data directory of a stopped member.", doctor.Run),
		withinMemoryLimit(Tool(restore.Verb, restore.Summary, restore.Run)),
		withinMemoryLimit(Command{archive.Verb, archive.Summary, func(in Invocation) (int, os.Signal) {
			return archive.Run(in.Args[2:], in.Environ, in.Stdout, in.Stderr), nil
		}}),
		{gateway.Verb, "Forward TCP connections to a cluster.", func(in Invocation) (int, os.Signal) {
			return gateway.Run(in.Args, in.Streams, notifyReady)
		}},
		{proxy.Verb, "Run a gRPC proxy in front of a cluster.", func(in Invocation) (int, os.Signal) {
			host := proxy.Host{Ready: notifyReady, Certificate: daemon.SelfSignedCertificate}
			return proxy.Run(in.Args, in.Streams, host)
		}},
		Tool(completionVerb, "Print the completion script for bash, zsh or fish.", runCompletion),
	}...)
}
