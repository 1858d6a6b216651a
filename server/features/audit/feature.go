package audit

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"sluice/internal/condition"
	"sluice/server/admin"
	"sluice/server/config"
	"sluice/server/daemon"
	"sluice/server/daemon/selfcheck"
	"sluice/server/logging"
	"sluice/server/web"
)

// Feature plugs the audit log into the program.
var Feature = daemon.Feature{Check: check, Attach: attach}

// check finds out without writing whether the audit log can be opened.
func check(c *config.Config) daemon.CheckResult {
	path := c.Text("audit-log")
	if path == "" {
		return daemon.CheckResult{}
	}
	result := daemon.CheckResult{Subject: "audit-log"}
	_, err := c.Rotation()
	if err == nil && !isStandardStream(path) {
		err = daemon.CheckLogFile(path, false)
		switch info, bad := os.Stat(path); {
		case bad != nil:
		case info.Mode()&os.ModeSocket != 0:
			err = fmt.Errorf("%s is a socket", path)
		case info.Mode()&os.ModeNamedPipe != 0: // opening it to look for a reader would end that reader's input
			result.Warning = path + " is a pipe: lines are lost while it has no reader"
		}
	}
	if slices.ContainsFunc(c.LogOutputs, func(output string) bool {
		return daemon.IsLogFile(output) && filepath.Clean(logging.FilePath(output)) == filepath.Clean(path)
	}) {
		err = fmt.Errorf("%s is also one of --log-outputs", path)
	}
	if err != nil {
		result.Err = fmt.Errorf("--audit-log: %w", err)
	}
	return result
}

// attach opens the audit log, if there is one, and reports its losses.
func attach(h *daemon.Host) (daemon.Hooks, error) {
	if err := check(h.Config).Err; err != nil {
		return daemon.Hooks{}, err
	}
	l, err := Open(h.Config, h.Log)
	if err != nil && !h.Ignore("audit-log", err) {
		return daemon.Hooks{}, err
	}
	h.Metrics.Registry().MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "sluice_audit_lines_lost_total", Help: "Lines that the audit log could not take.",
	}, func() float64 {
		if l == nil {
			return 0
		}
		return float64(l.Lost())
	}))
	serve := func(*web.Config, *admin.Config) { h.Settings.Add(bindLevel(l, h.Config.Text(levelSetting))) }
	if l == nil {
		return daemon.Hooks{Serve: serve}, nil
	}
	var rises selfcheck.Rises
	h.Conditions.Probe("audit-log", func() []condition.Condition {
		if rose := rises.Observe(time.Now(), map[string]float64{"lost": float64(l.Lost())}); len(rose) > 0 {
			return condition.If(true,
				condition.AuditLog.Warn("{member} has lost %d lines of its audit log: %v.", l.Lost(), l.LossCause()))
		}
		err := l.Problem()
		return condition.If(err != nil, condition.AuditLog.Warn("{member} cannot write or rotate its audit log: %v.", err))
	})
	h.Audit = l
	return daemon.Hooks{Serve: serve, Close: func() {
		if err := l.Close(); err != nil {
			h.Log.Warn("failed to write the end of the audit log", zap.Error(err))
		}
	}}, nil
}
