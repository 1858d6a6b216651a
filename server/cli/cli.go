// Package cli is the sluice program. It has the tree of commands, and owns all process-wide state: signals, the exit
// status, garbage collector pacing, gRPC's logger and systemd notification.
package cli

import (
	"context"
	"os"
	"os/signal"
	"path/filepath"
	goruntime "runtime"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"go.uber.org/zap"

	"sluice/server/admin/adminclient"
	"sluice/server/cli/charthook"
	"sluice/server/cli/cmdline"
	"sluice/server/config"
	"sluice/server/daemon"
	"sluice/server/logging"
)

// Invocation is the input and output of one run of the program.
type Invocation struct {
	Args    []string // as os.Args: a subcommand's name is Args[1]
	Environ []string
	logging.Streams
}

// Main runs the program with the built-in and the extra subcommands. It does not return.
func Main(extra ...daemon.Command) {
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
func run(in Invocation, extra []daemon.Command) (code int, received os.Signal) {
	var notices []config.Notice
	notices, in.Environ = checkArchitecture(goruntime.GOARCH, in.Environ)
	if len(notices) > 0 && notices[0].Level >= zap.ErrorLevel {
		if log, err := openLog(config.Outcome{Notices: notices}, in.Streams); err == nil {
			_ = log.Close()
		}
		return 1, nil
	}
	if len(in.Args) < 2 || strings.HasPrefix(in.Args[1], "-") {
		return runMember(in, notices, extra)
	}
	root := Root(extra...)
	// The program may be installed under the name etcd.
	root.Annotations = map[string]string{cobra.CommandDisplayNameAnnotation: filepath.Base(in.Args[0])}
	return cmdline.Run(context.Background(), root, in.Args[1:], in.Environ, in.Stdout, in.Stderr)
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
