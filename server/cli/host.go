package cli

import (
	"io"
	goruntime "runtime"
	"slices"
	"strings"
	"syscall"

	systemd "github.com/coreos/go-systemd/v22/daemon"
	"go.uber.org/zap"
	"google.golang.org/grpc/grpclog"

	"sluice/server/config"
	"sluice/server/daemon"
)

// A member needs a file descriptor limit above fdLimitMin.
const fdLimitMin = 150

// checkArchitecture returns an error-level notice if arch is unsupported and ETCD_UNSUPPORTED_ARCH does not allow it,
// as in etcd. On such architectures, rest is the environment without that variable.
func checkArchitecture(arch string, environ []string) (notices []config.Notice, rest []string) {
	if slices.Contains([]string{"amd64", "arm64", "ppc64le", "s390x"}, arch) {
		return nil, environ
	}
	n := config.Notice{
		Level:   zap.ErrorLevel,
		Message: "Refusing to run etcd on unsupported architecture since ETCD_UNSUPPORTED_ARCH is not set",
		Fields:  []zap.Field{zap.String("arch", arch)},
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

// checkDescriptorLimit returns a log message if the file descriptor limit is too low, and "" otherwise.
func checkDescriptorLimit() (message string, fields []zap.Field) {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err == nil && limit.Cur <= fdLimitMin {
		return "file descriptor limit of etcd process is too low; please set higher",
			[]zap.Field{zap.Uint64("limit", limit.Cur), zap.Int("recommended-limit", fdLimitMin)}
	}
	return "", nil
}

// configureLibraries silences gRPC's logger unless the level is debug, and profiles only if pprof is enabled.
func configureLibraries(cfg *config.Config) {
	if cfg.LogLevel != "debug" {
		grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, io.Discard))
	}
	if daemon.PprofEnabled(cfg) {
		goruntime.SetMutexProfileFraction(5)
	} else {
		goruntime.MemProfileRate = 0 // nobody can read the samples, which slowly fill a table of 1.4 MiB
	}
}

// notifyReady reports readiness to systemd. It logs success even without systemd, because scripts wait for that line.
func notifyReady(log *zap.Logger) {
	log.Info("notifying init daemon")
	if _, err := systemd.SdNotify(false, systemd.SdNotifyReady); err != nil {
		log.Error("failed to notify systemd for readiness", zap.Error(err))
		return
	}
	log.Info("successfully notified init daemon")
}
