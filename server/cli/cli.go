// Package cli is the sluice program. It dispatches subcommands and owns all process-wide state: signals, the exit
// status, garbage collector pacing, gRPC's logger and systemd notification.
package cli

import (
	"context"
	"io"
	"os"
	"os/signal"
	goruntime "runtime"
	"slices"
	"syscall"
	"time"

	"go.uber.org/zap"

	"sluice/server/cli/archive"
	"sluice/server/cli/charthook"
	"sluice/server/cli/doctor"
	"sluice/server/cli/gateway"
	"sluice/server/cli/restore"
	"sluice/server/cli/status"
	"sluice/server/cli/tune"
	"sluice/server/cli/undo"
	"sluice/server/cli/usage"
	"sluice/server/config"
	"sluice/server/internal/adminclient"
	"sluice/server/internal/daemon"
	"sluice/server/logging"
	"sluice/server/proxy"
)

// Invocation is the input and output of one run of the program.
type Invocation struct {
	Args    []string // as os.Args: a subcommand's name is Args[1]
	Environ []string
	logging.Streams
}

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

// allCommands returns the subcommands in the order of the help. The extra ones are first, because a newcomer starts
// with sluice local.
func allCommands(extra []Command) []Command { return slices.Concat(extra, builtinCommands()) }

func builtinCommands() []Command {
	return []Command{
		{tune.Verb, "Show or change the settings of a running member.", func(in Invocation) (int, os.Signal) {
			return tune.Run(context.Background(), in.Args[2:], in.Environ, in.Stdout, in.Stderr), nil
		}},
		{status.Verb, status.Summary, func(in Invocation) (int, os.Signal) {
			return status.Run(context.Background(), in.Args[2:], in.Environ, in.Stdout, in.Stderr), nil
		}},
		{usage.Verb, usage.Summary, func(in Invocation) (int, os.Signal) {
			return usage.Run(context.Background(), in.Args[2:], in.Environ, in.Stdout, in.Stderr), nil
		}},
		withinMemoryLimit(Command{undo.HistoryVerb, undo.HistorySummary, func(in Invocation) (int, os.Signal) {
			return undo.History(in.Args[2:], in.Environ, in.Stdout, in.Stderr), nil
		}}),
		withinMemoryLimit(Command{undo.RevertVerb, undo.RevertSummary, func(in Invocation) (int, os.Signal) {
			return undo.Revert(in.Args[2:], in.Environ, in.Stdout, in.Stderr), nil
		}}),
		{doctor.Verb, "Check the data directory of a stopped member.", func(in Invocation) (int, os.Signal) {
			return doctor.Run(context.Background(), in.Args[2:], in.Environ, in.Stdout, in.Stderr), nil
		}},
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
	}
}

// Main runs the program with the built-in and the extra subcommands. It does not return.
func Main(extra ...Command) {
	std := logging.Streams{Stdout: os.Stdout, Stderr: os.Stderr}
	if os.Getenv(charthook.Variable) != "" {
		os.Exit(charthook.Run(context.Background(), os.Getenv, os.Stdout))
	}
	environ := os.Environ()
	if _, set := os.LookupEnv(adminclient.DefaultVariable); !set {
		environ = append(environ, adminclient.DefaultVariable+"="+adminclient.DefaultEndpoint)
	}
	exit(run(Invocation{Args: os.Args, Environ: environ, Streams: std}, extra))
}

// run runs the subcommand named by the first argument, or else a member.
func run(in Invocation, extra []Command) (code int, received os.Signal) {
	var notices []config.Notice
	notices, in.Environ = checkArchitecture(goruntime.GOARCH, in.Environ)
	if len(notices) > 0 && notices[0].Level >= zap.ErrorLevel {
		if log, err := openLog(config.Outcome{Notices: notices}, in.Streams); err == nil {
			_ = log.Close()
		}
		return 1, nil
	}
	commands := allCommands(extra)
	if len(in.Args) > 1 && !isFlag(in.Args[1]) {
		return runCommand(in, commands)
	}
	return runMember(in, notices, commands)
}

// exit ends the process. It raises a received signal again, so that the parent sees it in the exit status.
func exit(code int, received os.Signal) {
	number, signaled := received.(syscall.Signal)
	if !signaled || os.Getpid() == 1 { // PID 1 ignores signals that it has no handler for
		os.Exit(code)
	}
	signal.Reset(number)
	if err := syscall.Kill(os.Getpid(), number); err != nil {
		os.Exit(1)
	}
	// The signal is delivered at once unless it was ignored at startup, like SIGINT in a script's background job.
	time.Sleep(100 * time.Millisecond)
	os.Exit(128 + int(number)) // the shell's convention for termination by a signal
}
