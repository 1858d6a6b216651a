package daemon

import (
	"context"
	"net/http"
	"path/filepath"
	"time"

	"sluice/runtime/settings"
	"sluice/runtime/shares"
	"sluice/server/admin"
	"sluice/server/config"
	"sluice/server/daemon/savedsettings"
	"sluice/server/report"
)

// tuned returns the start-up values that are applied through the settings registry.
func (d *Daemon) tuned() []settings.Change {
	return append(d.cfg.StartupChanges(), derivedChanges(&d.memory)...)
}

// restoreSaved applies the values of sluice tune --save. It must run before anything is served.
func (d *Daemon) restoreSaved() {
	d.saved = savedsettings.Restore(d.cfg.DataDir, d.settings, d.log)
	if err := d.saved.Unusable(); err != nil {
		d.cfg.Ignored = append(d.cfg.Ignored,
			config.IgnoredSetting{Source: savedsettings.Name, Effect: "only its valid entries apply", Err: err})
	}
}

// tunable binds the tunable settings that the member does not own.
func (d *Daemon) tunable() []settings.Setting {
	s, m, peers, t := d.clients, d.member, d.transport, d.tracer
	controlLane := func() int { n, _ := peers.Room(); return n }
	logLane := func() int { _, n := peers.Room(); return n }
	return []settings.Setting{
		settings.Bind("read-budget-bytes", s.ReadBudget, s.SetReadBudget),
		settings.Bind("warning-apply-duration", m.WarningDuration, func(limit time.Duration) {
			m.SetWarningDuration(limit)
			s.SetWarnings(s.WarnUnary(), limit)
		}),
		settings.Bind("warning-unary-request-duration", s.WarnUnary,
			func(limit time.Duration) { s.SetWarnings(limit, s.WarnApply()) }),
		settings.Bind("mailbox-peer-control", controlLane, func(n int) { peers.SetRoom(n, logLane()) }),
		settings.Bind("mailbox-peer-log", logLane, func(n int) { peers.SetRoom(controlLane(), n) }),
		settings.Bind("trace-slow",
			func() time.Duration { slow, _, _, _ := t.Settings(); return slow }, t.SetSlow),
		settings.Bind("trace-queued",
			func() time.Duration { _, queued, _, _ := t.Settings(); return queued }, t.SetQueued),
		settings.Bind("distributed-tracing-sampling-rate",
			func() int { _, _, samples, _ := t.Settings(); return samples }, t.SetSamples),
		settings.Bind("trace-spans-per-second",
			func() int { _, _, _, spans := t.Settings(); return spans }, t.SetSpansPerSecond),
	}
}

func (d *Daemon) adminConfig() admin.Config {
	return admin.Config{
		Registry: d.settings, Logger: d.log, AuthEnabled: memberAdapter{d.member}.AuthEnabled,
		CheckToken: d.checkToken, CheckPassword: d.checkPassword,
		CheckCertificate: func(ctx context.Context) error { return d.checkCaller(ctx, "") },
		Instance:         admin.Instance,
		Save:             func(names []string) error { return d.saved.Save(names) }, // d.saved is set later
		Forget:           func(names []string) error { return d.saved.Forget(names) },
		Describe:         func(values []settings.Value) { d.saved.Describe(values) },
		Queries:          map[string]http.Handler{},
		ArchiveBase:      func(ctx context.Context) (uint64, error) { return d.member.RequestArchiveBase(ctx) },
	}
}

// settingWarning says why a value has no effect, or returns "".
func (d *Daemon) settingWarning(name, value string) string {
	if name == "distributed-tracing-sampling-rate" && value != "0" && d.exporter == nil {
		return "tracing is off; restart the member with --enable-distributed-tracing"
	}
	if name == "admission-shares" {
		rules, _ := shares.Parse(value) // the registry has checked it
		return shares.Warning(rules)
	}
	return ""
}

func (d *Daemon) process() report.Process {
	p := report.Process{DataDir: d.cfg.DataDir, Tracing: d.exporter != nil, Jaeger: jaegerURL(d.cfg)}
	if dir, err := filepath.Abs(p.DataDir); err == nil {
		p.DataDir = dir
	}
	if d.admin != nil {
		p.Socket = d.admin.url.Path
	}
	return p
}
