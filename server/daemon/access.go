package daemon

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"sluice/internal/condition"
	"sluice/server/access/privilege"
	"sluice/server/config"
	"sluice/server/daemon/selfcheck"
	"sluice/server/features/audit"
	"sluice/server/logging"
	"sluice/stages/apply/auth"
)

// checkAuditLog finds out without writing whether the audit log can be opened.
func checkAuditLog(c *config.Config) error {
	path := c.Text("audit-log")
	if path == "" {
		return nil
	}
	_, err := c.Rotation()
	if err == nil && !audit.IsStandardStream(path) {
		err = checkLogFile(path, false)
		if info, bad := os.Stat(path); bad == nil && info.Mode()&os.ModeSocket != 0 {
			err = fmt.Errorf("%s is a socket", path)
		}
	}
	if slices.ContainsFunc(c.LogOutputs, func(output string) bool {
		return isLogFile(output) && filepath.Clean(logging.FilePath(output)) == filepath.Clean(path)
	}) {
		err = fmt.Errorf("%s is also one of --log-outputs", path)
	}
	if err != nil {
		return fmt.Errorf("--audit-log: %w", err)
	}
	return nil
}

// openAuditLog opens the audit log, if there is one, and reports its losses.
func (d *Daemon) openAuditLog() (err error) {
	if err := checkAuditLog(d.cfg); err != nil {
		return err
	}
	if d.audit, err = audit.Open(d.cfg, d.log); err != nil && !d.ignoreFailed("audit-log", err) {
		return err
	}
	lost := func() float64 { return float64(d.audit.Lost()) }
	d.metrics.Registry().MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "sluice_audit_lines_lost_total", Help: "Lines that the audit log could not take.",
	}, lost))
	if d.audit == nil {
		return nil
	}
	var rises selfcheck.Rises
	d.conditions.Probe("audit-log", func() []condition.Condition {
		if rose := rises.Observe(time.Now(), map[string]float64{"lost": lost()}); len(rose) > 0 {
			return condition.If(true, condition.AuditLog.Warn(
				"{member} has lost %d lines of its audit log: %v.", d.audit.Lost(), d.audit.LossCause()))
		}
		err := d.audit.Problem()
		return condition.If(err != nil, condition.AuditLog.Warn("{member} cannot write or rotate its audit log: %v.", err))
	})
	return nil
}

func (d *Daemon) closeAuditLog() {
	if err := d.audit.Close(); err != nil {
		d.log.Warn("failed to write the end of the audit log", zap.Error(err))
	}
}

func (d *Daemon) roles() privilege.Roles {
	return privilege.Roles{Monitor: d.cfg.Text("monitor-role"), Backup: d.cfg.Text("backup-role")}
}

// admit runs a check for root on an HTTP request, and also admits the roles of its route.
func (d *Daemon) admit(ctx context.Context, checkRoot func(context.Context) error) error {
	return privilege.Admit(ctx, func() *auth.Table { return d.member.Tables().Auth }, checkRoot)
}

func (d *Daemon) checkToken(ctx context.Context, token string) error {
	return d.admit(ctx, func(ctx context.Context) error { return d.clients.CheckRootToken(ctx, token) })
}

func (d *Daemon) checkPassword(ctx context.Context, name, password string) error {
	return d.admit(ctx, func(ctx context.Context) error { return d.clients.CheckRootPassword(ctx, name, password) })
}

// checkCaller goes by the token, or by the certificate if token is empty.
func (d *Daemon) checkCaller(ctx context.Context, token string) error {
	return d.admit(ctx, func(ctx context.Context) error { return d.clients.CheckAdmin(ctx, token) })
}
