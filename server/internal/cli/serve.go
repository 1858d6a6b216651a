package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	goruntime "runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"google.golang.org/grpc/grpclog"

	"sluice/runtime"
	"sluice/server/config"
	"sluice/server/discovery"
	"sluice/server/forward"
	"sluice/server/internal/daemon"
	"sluice/server/logging"
	"sluice/server/proxy"
	"sluice/server/tune"
	"sluice/stages/apply/backend"
)

// fdLimitMin is the number of file descriptors below which no member starts.
const fdLimitMin = 150

func Main() {
	code, received := run(os.Args, os.Environ(), logging.Streams{Stdout: os.Stdout, Stderr: os.Stderr})
	if received == nil || os.Getpid() == 1 { // nobody can signal PID 1 to death
		os.Exit(code)
	}
	// Whoever sent the signal sees in the exit status that it was what ended the process.
	signal.Reset(received)
	number := received.(syscall.Signal)
	if err := syscall.Kill(os.Getpid(), number); err != nil {
		os.Exit(1)
	}
	// It arrives at once, unless whoever started the process has it ignored, as shells do with SIGINT for what a script
	// starts in the background.
	time.Sleep(100 * time.Millisecond)
	os.Exit(128 + int(number)) // what a shell makes of a death by signal
}

// run is the process between its arguments and its exit code; received is the signal that ended it, if one
// did.
func run(args, environ []string, std logging.Streams) (code int, received os.Signal) {
	notices, environ := unsupported(goruntime.GOARCH, environ)
	if len(notices) > 0 && notices[0].Level >= zap.ErrorLevel {
		if log, err := openLog(config.Outcome{Notices: notices}, std); err == nil {
			log.Close()
		}
		return 1, nil
	}
	if len(args) > 1 && args[1] == tune.Verb {
		return tune.Run(context.Background(), args[2:], environ, std.Stdout, std.Stderr), nil
	}
	if len(args) > 1 && args[1] == forward.Verb {
		return forward.Run(args, std, notifyInit)
	}
	if len(args) > 1 && args[1] == proxy.Verb {
		return proxy.Run(args, std, proxy.Host{Ready: notifyInit, Certificate: daemon.SelfSignedCertificate})
	}
	out := config.Parse(config.Input{
		Args: args, Environ: environ, ReadFile: os.ReadFile, DefaultHost: config.RouteHost,
	})
	out.Notices = append(notices, out.Notices...)
	fmt.Fprint(std.Stderr, out.Stderr)
	fmt.Fprint(std.Stdout, out.Stdout)
	log, err := openLog(out, std)
	if err != nil {
		if !errors.Is(err, errReported) {
			fmt.Fprintln(std.Stderr, err)
		}
		return 1, nil
	}
	defer log.Close()
	if out.Config == nil {
		return out.ExitCode, nil
	}
	if message, fields := unfit(); message != "" {
		fatal(log.Logger, message, fields...)
		return 1, nil
	}
	quiet(out.Config)
	return serve(out.Config, log)
}

// openLog makes the configured logger and logs what happened before it was there. Without a configuration,
// or if its outputs cannot be opened, that goes to the default output.
func openLog(out config.Outcome, std logging.Streams) (*logging.Log, error) {
	cfg := out.Config
	var failed error
	if cfg != nil {
		log, err := logging.New(cfg, std)
		if err == nil {
			replay(log.Logger, out.Notices)
			return log, nil
		}
		failed = err
	}
	log, err := logging.New(config.Default(), std)
	if err != nil {
		return nil, err
	}
	replay(log.Logger, out.Notices)
	if failed == nil {
		return log, nil
	}
	log.Warn("failed to verify flags", zap.Error(failed))
	if err := log.Close(); err != nil {
		return nil, err
	}
	return nil, errReported
}

// errReported says that the log has told why the process ends.
var errReported = errors.New("the settings were refused")

// replay logs notices. A fatal one is logged as such; ending the process is the caller's.
func replay(log *zap.Logger, notices []config.Notice) {
	log = log.WithOptions(zap.WithFatalHook(fatalReturns{}))
	for _, n := range notices {
		if entry := log.Check(n.Level, n.Message); entry != nil {
			entry.Write(n.Fields...)
		}
	}
}

// unsupported tells, in an error, that nothing runs on processors of arch unless the environment asks for it. rest is
// the environment without that wish.
//
// Rule: contract/operations.md section 1.2.
func unsupported(arch string, environ []string) (notices []config.Notice, rest []string) {
	if slices.Contains([]string{"amd64", "arm64", "ppc64le", "s390x"}, arch) {
		return nil, environ
	}
	n := config.Notice{
		Level: zap.ErrorLevel, Message: "Refusing to run etcd on unsupported architecture since ETCD_UNSUPPORTED_ARCH is not set",
		Fields: []zap.Field{zap.String("arch", arch)},
	}
	for _, e := range environ {
		name, value, _ := strings.Cut(e, "=")
		if name != "ETCD_UNSUPPORTED_ARCH" {
			rest = append(rest, e)
		} else if value == arch {
			n.Level = zap.InfoLevel
			n.Message = "running etcd on unsupported architecture since ETCD_UNSUPPORTED_ARCH is set"
		}
	}
	return []config.Notice{n}, rest
}

// unfit says why no member should start on this machine, empty if one may.
func unfit() (message string, fields []zap.Field) {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err == nil && limit.Cur <= fdLimitMin {
		return "file descriptor limit of etcd process is too low; please set higher",
			[]zap.Field{zap.Uint64("limit", limit.Cur), zap.Int("recommended-limit", fdLimitMin)}
	}
	return "", nil
}

// quiet keeps what libraries print for themselves out of the log's outputs; with debug, grpc's goes to
// stderr.
func quiet(cfg *config.Config) {
	if cfg.LogLevel != "debug" {
		grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, io.Discard))
	}
	if daemon.PprofEnabled(cfg) {
		goruntime.SetMutexProfileFraction(5)
	}
}

// serve runs a member until a signal, or until it ends by itself.
func serve(cfg *config.Config, log *logging.Log) (code int, received os.Signal) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	started := spare(os.Environ())
	defer started()
	d, err := daemon.Start(ctx, cfg, log)
	if unregistered(cfg, log.Logger, err) {
		return 1, nil
	}
	if err != nil {
		return failed(log.Logger, err), nil
	}
	select {
	case <-d.Member().Ready():
	case <-d.Member().Done(): // until it is ready, a signal ends the process at once
		return ended(d, log.Logger), nil
	}
	// Before anybody hears that the daemon serves. Capacity 1: a second signal while stopping is not waited for.
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	d.Serve(ctx)
	started()
	defer pace(os.Environ())() // not before: an idle member keeps the small heap of its start
	notifyInit(log.Logger)
	select {
	case received = <-signals:
		log.Info("received signal; shutting down", zap.String("signal", received.String()))
		if err := d.Stop(cfg.RequestTimeout()); err != nil {
			return failed(log.Logger, err), nil
		}
		return 0, received
	case <-d.Member().Done():
		return ended(d, log.Logger), nil
	case err := <-d.Failures():
		log.Error("listener failed", zap.Error(err))
		_ = d.Stop(cfg.RequestTimeout()) // the listener's failure is the one to tell
		return 1, nil
	}
}

func notifyInit(log *zap.Logger) { notifyReady(log, os.Getenv("NOTIFY_SOCKET")) }

// failed logs why the process could not start or stop, and returns its exit code. "discovery failed" is
// etcd's word for every failure of a start.
func failed(log *zap.Logger, err error) int {
	message := "discovery failed"
	var stage *runtime.StageError
	var listener *daemon.ListenerError
	switch {
	case errors.Is(err, runtime.ErrRemoved):
		log.Warn("server error", zap.Error(runtime.ErrRemoved))
		log.Warn("data-dir used by this member must be removed")
		return 1
	case errors.As(err, &listener):
		message = "listener failed"
	case errors.As(err, &stage):
		message = "member failed"
	}
	if damage, ok := errors.AsType[*backend.DamageError](err); ok {
		// A stack trace would suggest a bug, and would not fit on one line in the console format.
		log = log.WithOptions(zap.AddStacktrace(zapcore.InvalidLevel)).With(zap.String("path", damage.Path))
		err = damage
	}
	fatal(log, message, zap.Error(err))
	return 1
}

// ended stops what is left of a member that ended by itself. One that was removed from its cluster has
// nothing more to do, and that is no failure.
func ended(d *daemon.Daemon, log *zap.Logger) int {
	err := d.Stop(time.Second)
	if errors.Is(err, runtime.ErrRemoved) {
		log.Warn("server error", zap.Error(runtime.ErrRemoved))
		return 0
	}
	if err == nil {
		err = errors.New("the member ended without a reason")
	}
	return failed(log, err)
}

// fatal logs at fatal level and returns.
func fatal(log *zap.Logger, message string, fields ...zap.Field) {
	if entry := log.WithOptions(zap.WithFatalHook(fatalReturns{})).Check(zap.FatalLevel, message); entry != nil {
		entry.Write(fields...)
	}
}

// fatalReturns lets a fatal line be logged without ending the process: run ends it, after the log is flushed.
type fatalReturns struct{}

// OnWrite implements zapcore.CheckWriteHook.
func (fatalReturns) OnWrite(*zapcore.CheckedEntry, []zapcore.Field) {}

// unregistered says whether err is that the discovery service did not take this member, and logs it.
//
// Rule: contract/operations.md section 1.5, bootstrap-time checks.
func unregistered(c *config.Config, log *zap.Logger, err error) bool {
	var refused *discovery.Error
	if !errors.As(err, &refused) {
		return false
	}
	log.Warn("failed to bootstrap; discovery token was already used", zap.String("discovery-token", c.Discovery.Token),
		zap.Strings("discovery-endpoints", c.Discovery.Endpoints), zap.Error(err))
	log.Warn("do not reuse discovery token; generate a new one to bootstrap a cluster")
	return true
}

// notifyReady tells systemd that the member serves. It does so once, and says so even without systemd, for
// scripts wait for the line.
func notifyReady(log *zap.Logger, socket string) {
	log.Info("notifying init daemon")
	if err := notify(socket, "READY=1"); err != nil {
		log.Error("failed to notify systemd for readiness", zap.Error(err))
		return
	}
	log.Info("successfully notified init daemon")
}

func notify(socket, state string) error {
	if socket == "" {
		return nil
	}
	if after, ok := strings.CutPrefix(socket, "@"); ok {
		socket = "\x00" + after // the abstract name space
	}
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = conn.Write([]byte(state))
	return err
}
