// Package subprogram is what the verbs gateway and grpc-proxy of the daemon's program have in common: their command
// line, which is etcd's, the DNS records that name the endpoints, and the end by a signal.
//
// Rule: contract/operations.md section 1.8.
package subprogram

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.uber.org/zap"

	"sluice/server/cli/cmdline"
	"sluice/server/config"
	"sluice/server/logging"
)

// Command is a verb whose only command is "start".
type Command struct {
	Name  string // the verb
	Short string // its line in the program's list of commands
	Long  string // what it is about
	Start string // what its "start" does
	Flags func(*pflag.FlagSet)
	Debug func() bool         // lines of the level debug are wanted; nil: never
	Run   func(Session) error // from parsed flags to the end
}

// Session is a run of "start".
type Session struct {
	Log *zap.Logger
	// Wait returns when a signal or ctx ends the program. Until it is called, a signal ends the process at once.
	Wait func(ctx context.Context)
}

// Build returns the verb with its "start". Their help, errors and exit statuses are etcd's, which are cobra's defaults.
func (c Command) Build() *cobra.Command {
	start := &cobra.Command{Use: "start", Short: c.Start, RunE: func(cmd *cobra.Command, _ []string) error {
		received, err := c.start(logging.Streams{Stdout: cmd.OutOrStdout(), Stderr: cmd.ErrOrStderr()})
		if err != nil {
			cmd.PrintErrln(err)
			return cmdline.Exit{Code: 1}
		}
		return cmdline.Exit{Signal: received}
	}}
	c.Flags(start.Flags())
	group := &cobra.Command{Use: c.Name, Short: c.Short, Long: c.Long}
	group.AddCommand(start)
	group.SetHelpFunc(group.HelpFunc()) // the default, instead of the one that it would inherit from the program
	group.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		cmd.PrintErrln(cmd.ErrPrefix(), err)
		cmd.Println(cmd.UsageString())
		cmd.PrintErr(err) // once more, without an end of line, as etcd does
		return cmdline.Exit{Code: 1}
	})
	return group
}

func (c Command) start(std logging.Streams) (received os.Signal, err error) {
	signal.Ignore(syscall.SIGPIPE) // a server must outlive the reader of its log
	settings := config.Default()
	if c.Debug != nil && c.Debug() {
		settings.LogLevel = "debug"
	}
	log, err := logging.New(settings, std)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	wait := func(ctx context.Context) {
		signals := make(chan os.Signal, 1) // a second signal while stopping is not waited for
		signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
		select {
		case received = <-signals:
			log.Info("received signal; shutting down", zap.Stringer("signal", received))
		case <-ctx.Done():
		}
	}
	err = c.Run(Session{Log: log.Logger, Wait: wait})
	return received, err
}
