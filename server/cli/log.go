package cli

import (
	"errors"
	"net"
	"syscall"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"sluice/runtime"
	"sluice/runtime/start/retired"
	"sluice/runtime/workers/leadership"
	"sluice/server/config"
	"sluice/server/daemon"
	"sluice/server/discovery"
	"sluice/server/logging"
	"sluice/stages/apply/backend"
)

// openLog creates the configured logger and logs the startup notices. It falls back to the default output if there is
// no configuration or an output cannot be opened.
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

// errReported means that the cause has already been logged.
var errReported = errors.New("invalid configuration")

// replay logs notices. A fatal notice does not exit.
func replay(log *zap.Logger, notices []config.Notice) {
	log = plain(log)
	for _, n := range notices {
		if entry := log.Check(n.Level, n.Message); entry != nil {
			entry.Write(n.Fields...)
		}
	}
}

// logFailure logs a startup or shutdown error and returns the exit code. etcd logs every startup error as "discovery
// failed".
func logFailure(log *zap.Logger, err error) int {
	message := "discovery failed"
	var stage *runtime.StageError
	var listener *daemon.ListenerError
	switch {
	case errors.Is(err, leadership.ErrRemoved) && !errors.Is(err, retired.ErrSuperseded):
		log.Warn("server error", zap.Error(leadership.ErrRemoved))
		log.Warn("data-dir used by this member must be removed")
		return 1
	case errors.As(err, &listener):
		message = "listener failed"
	case errors.As(err, &stage):
		message = "member failed"
	}
	if damage, ok := errors.AsType[*backend.DamageError](err); ok {
		log, err = log.With(zap.String("path", damage.Path)), damage
	}
	fields := []zap.Field{zap.Error(err)}
	if hint := listenHint(err); hint != "" {
		fields = append(fields, zap.String("hint", hint))
	}
	fatal(log, message, fields...)
	return 1
}

// listenHint explains an address that cannot be bound, or returns nothing.
func listenHint(err error) string {
	const change = "change the address in --listen-client-urls, --listen-peer-urls or --listen-metrics-urls"
	op, ok := errors.AsType[*net.OpError](err)
	switch {
	case !ok || op.Op != "listen":
		return ""
	case errors.Is(err, syscall.EADDRINUSE):
		return "the port is in use, perhaps by another member; stop that process, or " + change
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return "this machine does not have that IP address; " + change
	}
	return ""
}

// plain makes a logger return from a fatal entry, and omit the stack trace. That would suggest a bug, and would show
// only where the error is logged.
func plain(log *zap.Logger) *zap.Logger {
	return log.WithOptions(zap.WithFatalHook(noExitHook{}), zap.AddStacktrace(zapcore.InvalidLevel))
}

// fatal logs at fatal level and returns.
func fatal(log *zap.Logger, message string, fields ...zap.Field) {
	if entry := plain(log).Check(zap.FatalLevel, message); entry != nil {
		entry.Write(fields...)
	}
}

// noExitHook keeps a fatal entry from exiting, so that the log can be flushed first.
type noExitHook struct{}

// OnWrite implements zapcore.CheckWriteHook.
func (noExitHook) OnWrite(*zapcore.CheckedEntry, []zapcore.Field) {}

// logDiscoveryError logs err and returns true if the discovery service rejected this member.
func logDiscoveryError(c *config.Config, log *zap.Logger, err error) bool {
	var refused *discovery.Error
	if !errors.As(err, &refused) {
		return false
	}
	log.Warn("failed to bootstrap; discovery token was already used",
		zap.Strings("discovery-endpoints", c.Discovery.Endpoints), zap.Error(err))
	log.Warn("do not reuse discovery token; generate a new one to bootstrap a cluster")
	return true
}
