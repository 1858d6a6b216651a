package command

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"google.golang.org/grpc/grpclog"

	"sluice/bench/command/flags"
	"sluice/bench/command/host"
	"sluice/bench/command/local"
	"sluice/bench/command/measure"
	"sluice/bench/command/record"
	"sluice/bench/report/term"
)

// Command runs with the arguments after its name. When ctx is canceled, it cleans up and returns.
type Command func(ctx context.Context, h host.Host, args []string) error

// Dispatch runs the command that its first argument names, by default stages.
func Dispatch(ctx context.Context, h host.Host, args []string) error {
	if len(args) == 0 || strings.HasPrefix(args[0], "-") {
		return measure.Stages(ctx, h, args)
	}
	if args[0] == "help" || args[0] == "h" {
		return measure.Stages(ctx, h, []string{"-h"})
	}
	commands := map[string]Command{
		"stages": measure.Stages, "sweep": measure.Sweep, "record": record.Run, "local": local.Run,
	}
	for _, c := range h.Commands {
		commands[c.Name] = c.Run
	}
	name, args := args[0], args[1:]
	if len(h.Listed(name+" ")) > 0 && len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		name, args = name+" "+args[0], args[1:]
	}
	if command, ok := commands[name]; ok {
		return command(ctx, h, args)
	}
	return flags.Invalid(fmt.Errorf("unknown command %q: choose from %s",
		name, strings.Join(slices.Sorted(maps.Keys(commands)), ", ")))
}

// Run runs a command and returns the exit code. name prefixes error messages. Signals after the first are ignored, so
// that a second Ctrl-C cannot leave a running cluster with the benchmark's keys or settings.
func Run(name string, h host.Host, command Command, args []string) int {
	grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, io.Discard))
	h.Getenv = isolateEnvironment()
	stopping := []os.Signal{syscall.SIGINT, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // respect nohup
		stopping = append(stopping, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(context.Background(), stopping...)
	defer stop()
	// With a handler, writing to a closed pipe is an error instead of the end of the process.
	pipe := make(chan os.Signal, 1)
	signal.Notify(pipe, syscall.SIGPIPE)
	defer signal.Stop(pipe)

	err := command(ctx, h, args)
	if err == nil || errors.Is(err, flag.ErrHelp) {
		return 0
	}
	if status, ok := errors.AsType[host.ExitStatus](err); ok {
		return int(status)
	}
	text := err.Error()
	if ctx.Err() != nil {
		text = strings.NewReplacer(
			context.Cause(ctx).Error(), "interrupted", ctx.Err().Error(), "interrupted",
		).Replace(text)
	}
	term.NewWriter(h.Stderr).Linef("%s: %s", name, text)
	if _, usage := errors.AsType[flags.UsageError](err); usage {
		return 2
	}
	return 1
}

// isolateEnvironment removes the variables that would point child processes at the user's own data directory,
// configuration file, cluster or systemd unit. It returns a lookup in the original environment.
func isolateEnvironment() (getenv func(string) string) {
	original := map[string]string{}
	for _, pair := range os.Environ() {
		name, value, _ := strings.Cut(pair, "=")
		original[name] = value
		redirects := strings.HasPrefix(name, "ETCD_") || strings.HasPrefix(name, "ETCDCTL_") || name == "NOTIFY_SOCKET"
		if redirects && name != "ETCD_UNSUPPORTED_ARCH" {
			_ = os.Unsetenv(name) // never fails on Unix
		}
	}
	return func(name string) string { return original[name] }
}
