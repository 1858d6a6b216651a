// Package subprogram is what the verbs gateway and grpc-proxy of the daemon's program have in common: their command
// line, which is etcd's, the DNS records that name the endpoints, and the end by a signal.
//
// Rule: contract/operations.md section 1.8.
package subprogram

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.uber.org/zap"

	"sluice/internal/help"
	"sluice/server/access/redact"
	"sluice/server/config"
	"sluice/server/logging"
)

// Command is a verb whose only command is "start".
type Command struct {
	Name  string // the verb
	Short string // what it is about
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

// Execute parses args, those of the process, and runs the command. received is the signal that ended it, if one did.
func (c Command) Execute(args []string, std logging.Streams) (code int, received os.Signal) {
	std.Stderr = redact.Writer(std.Stderr)
	var failed error
	start := &cobra.Command{
		Use: "start", Short: c.Start,
		Run: func(*cobra.Command, []string) { received, failed = c.start(std) },
	}
	c.Flags(start.Flags())
	group := &cobra.Command{Use: c.Name, Short: c.Short}
	group.AddCommand(start)
	root := &cobra.Command{Use: filepath.Base(args[0])}
	root.AddCommand(group)
	if _, recorded := std.Stdout.(*help.Recorder); recorded { // people get etcd's layout
		root.SetHelpFunc(func(cmd *cobra.Command, _ []string) { _ = help.Write(std.Stdout, helpPage(cmd)) })
	}
	root.SetArgs(args[1:])
	root.SetOut(std.Stdout)
	root.SetErr(std.Stderr)
	if err := root.Execute(); err != nil {
		fmt.Fprint(std.Stderr, err) // once more, without an end of line, as etcd does
		return 1, nil
	}
	if failed != nil {
		fmt.Fprintln(std.Stderr, failed)
		return 1, nil
	}
	return 0, received
}

func helpPage(cmd *cobra.Command) help.Page {
	page := help.Page{Text: cmd.Short + "\n\nUsage:\n  " + cmd.UseLine(), Flags: help.OfPFlags(cmd.Flags())}
	for _, sub := range cmd.Commands() {
		page.Text = cmd.Short + "\n\nUsage:\n  " + cmd.CommandPath() + " [command]"
		page.Commands = append(page.Commands, help.Command{Name: sub.Name(), Summary: sub.Short})
	}
	return page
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
