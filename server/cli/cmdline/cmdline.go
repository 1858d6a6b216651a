// Package cmdline runs the program's cobra commands, and turns their errors into messages and exit statuses.
//
// A command validates its command line in Args, and does its work in RunE. It writes to cmd.OutOrStdout and
// cmd.ErrOrStderr, and reads variables with [Getenv]. The exit status is:
//
//   - 0 without an error.
//   - 2 for an invalid flag, an error from Args, or a [UsageError].
//   - The code of an [Exit].
//   - 1 for any other error.
package cmdline

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"sluice/internal/help"
	"sluice/internal/text"
	"sluice/server/access/redact"
)

// UsageError is a mistake in the arguments or variables that a command finds only while it runs.
type UsageError struct{ Err error }

func (e UsageError) Error() string { return e.Err.Error() }

func (e UsageError) Unwrap() error { return e.Err }

// Exit is the error with which a command chooses how the process ends.
type Exit struct {
	Code   int
	Signal os.Signal // the signal that stopped the command, which the program raises again
	Err    error     // printed, unless it is nil
}

func (e Exit) Error() string { return fmt.Sprintf("exit status %d: %v", e.Code, e.Err) }

type environKey struct{}

// Run runs root, or the subcommand that args name. args do not include the name of root. Everything that is written to
// stderr is redacted, because errors quote endpoints.
func Run(
	ctx context.Context, root *cobra.Command, args, environ []string, stdout, stderr io.Writer,
) (code int, received os.Signal) {
	valid := false // cobra calls the hook once the flags and Args have passed
	root.PersistentPreRun = func(*cobra.Command, []string) { valid = true }
	root.SilenceErrors, root.SilenceUsage = true, true
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) { cmd.Print(help.Format(cmd, help.Commands(cmd))) })
	root.SetArgs(append([]string{}, args...)) // nil would select os.Args
	root.SetOut(stdout)
	root.SetErr(redact.Writer(stderr))

	cmd, err := root.ExecuteContextC(context.WithValue(ctx, environKey{}, environ))
	exit, isExit := errors.AsType[Exit](err)
	switch _, isUsage := errors.AsType[UsageError](err); {
	case err == nil || isExit:
	case isUsage || !valid:
		exit = Exit{Code: 2, Err: fmt.Errorf("%s; see %s --help", redactFlags(err.Error(), args), cmd.CommandPath())}
	default:
		exit = Exit{Code: 1, Err: err}
	}
	if exit.Err != nil {
		cmd.PrintErrf("%s: %s\n", cmd.CommandPath(), text.PrintableLines(exit.Err.Error()))
	}
	return exit.Code, exit.Signal
}

// redactFlags hides secrets in an error message. pflag quotes a malformed flag with its value, as in -user=root:secret.
func redactFlags(message string, args []string) string {
	for i, shown := range redact.Args(args) {
		if strings.HasPrefix(args[i], "-") {
			message = strings.ReplaceAll(message, args[i], shown)
		}
	}
	return message
}

// Environ returns the environment of a running command.
func Environ(cmd *cobra.Command) []string {
	environ, _ := cmd.Context().Value(environKey{}).([]string)
	return environ
}

// Getenv returns the value of a variable in the environment of a running command, or "".
func Getenv(cmd *cobra.Command, name string) string {
	for _, pair := range Environ(cmd) {
		if n, v, _ := strings.Cut(pair, "="); n == name && v != "" {
			return v
		}
	}
	return ""
}

// NoArgs rejects all arguments other than flags. Unlike cobra.NoArgs, it does not call them unknown commands.
func NoArgs(_ *cobra.Command, args []string) error {
	if len(args) > 0 {
		return fmt.Errorf("unexpected argument %q", args[0])
	}
	return nil
}

// Interruptible returns a context that ends at the first SIGINT or SIGTERM. A second signal ends the process.
func Interruptible(parent context.Context) (ctx context.Context, stop context.CancelFunc) {
	ctx, stop = signal.NotifyContext(parent, os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	return ctx, stop
}
