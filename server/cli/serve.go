package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"go.uber.org/zap"

	"sluice/internal/durable/smallfile"
	"sluice/runtime/start/retired"
	"sluice/runtime/workers/leadership"
	"sluice/runtime/workers/repair"
	"sluice/server/config"
	"sluice/server/daemon"
	"sluice/server/features"
	"sluice/server/logging"
	"sluice/server/serving"
)

// failedGrace is how long a failed member waits for error responses to reach its clients.
const failedGrace = time.Second

// codeRestart, in place of an exit code, makes runMember restart the program.
const codeRestart = -1

// runMember parses the member's flags and runs it. notices are logged first; extra commands are for the usage text.
func runMember(in Invocation, notices []config.Notice, extra []daemon.Command) (code int, received os.Signal) {
	std := in.Streams
	out := config.Parse(config.Input{
		Args: in.Args, Environ: in.Environ, ReadFile: smallfile.Settings.Read, DefaultHost: config.RouteHost,
		CheckLogOutputs: daemon.CheckLogOutputs,
	})
	out.Notices = append(notices, out.Notices...)
	switch {
	case !strings.Contains(out.Stderr, "Usage:\n"):
	case out.ExitCode == 0: // --help: a pager sees only standard output
		_, _ = fmt.Fprint(std.Stdout, introduction+" For short help, run sluice help.\n\n",
			commandUsage(Root(extra...)))
		out.Stdout += "sluice help lists the commands without these flags.\n"
	default:
		out.Stderr += commandUsage(Root(extra...))
	}
	_, _ = fmt.Fprint(std.Stderr, out.Stderr)
	_, _ = fmt.Fprint(std.Stdout, out.Stdout)
	if out.CheckOnly {
		return checkConfig(out, std), nil
	}
	if out.Config != nil {
		signal.Ignore(syscall.SIGPIPE) // a member must outlive the reader of its log
	}
	log, err := openLog(out, std)
	if err != nil {
		if !errors.Is(err, errReported) {
			_, _ = fmt.Fprintln(std.Stderr, err)
		}
		return 1, nil
	}
	defer func() {
		_ = log.Close() // there is nowhere left to report an error
		if code == codeRestart {
			_, _ = fmt.Fprintln(std.Stderr, restart(in))
			code = 1
		}
	}()
	if out.Config == nil {
		return out.ExitCode, nil
	}
	if message, fields := checkDescriptorLimit(); message != "" {
		fatal(log.Logger, message, fields...)
		return 1, nil
	}
	configureLibraries(out.Config)
	return serve(out.Config, log)
}

// serve runs a member until a signal, or until it ends by itself.
func serve(cfg *config.Config, log *logging.Log) (code int, received os.Signal) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	d, err := daemon.Listen(ctx, cfg, features.All(), log.Logger, log.Dropped)
	if err == nil {
		d.OwnsProcess, d.LogLevel = true, &log.Level
		detectMemory(d, cfg, log.Logger)
		defer pace(os.Environ(), newHeapLimit(d.HeapLimit(), log.Logger))()
		err = d.Start(ctx)
	}
	if logDiscoveryError(cfg, log.Logger, err) {
		return 1, nil
	}
	if err != nil {
		return logFailure(log.Logger, err), nil
	}
	select {
	case <-d.Member().Ready():
	case <-d.Member().Done(): // until it is ready, a signal ends the process at once
		return stopEnded(d, log.Logger), nil
	}
	// Install the handler before announcing readiness. Further signals during shutdown are ignored.
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	d.Serve(ctx)
	go func() {
		if serving.FactsOf(d.Member()).AwaitLeader(ctx) {
			notifyReady(log.Logger)
		}
	}()
	select {
	case received = <-signals:
		log.Info("received signal; shutting down", zap.String("signal", received.String()))
		if err := d.Stop(cfg.RequestTimeout()); err != nil {
			return logFailure(log.Logger, err), nil
		}
		return 0, received
	case <-d.Member().Done():
		code = stopEnded(d, log.Logger)
		if code != codeRestart {
			return code, nil
		}
		signal.Stop(signals) // from here on a signal ends the process; the restart would lose an earlier one
		if len(signals) > 0 {
			return 0, <-signals
		}
		return codeRestart, nil
	case err := <-d.Failures():
		log.Error("listener failed", zap.Error(err))
		_ = d.Stop(cfg.RequestTimeout()) // the listener's failure is the root cause
		return 1, nil
	}
}

// stopEnded cleans up after a member that stopped by itself. Its removal by an operator is not a failure.
func stopEnded(d *daemon.Daemon, log *zap.Logger) int {
	err := d.Stop(failedGrace)
	if errors.Is(err, leadership.ErrRemoved) && !errors.Is(err, retired.ErrSuperseded) {
		log.Warn("server error", zap.Error(leadership.ErrRemoved))
		return 0
	}
	if errors.Is(err, repair.ErrRestart) {
		log.Warn("restarting to repair the database or to join again", zap.Error(err))
		return codeRestart
	}
	if err == nil {
		err = errors.New("the member stopped unexpectedly")
	}
	return logFailure(log, err)
}
