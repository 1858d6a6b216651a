package daemon

import (
	"context"
	"errors"
	"net/http"
	"path/filepath"
	"strconv"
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

// restoreSaved applies the values of sluice tune --save. It must run before the member starts.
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
		d.logLevelSetting(), d.retentionSetting(),
	}
}

// logLevelSetting changes only what is logged. Unlike the flag, it opens no endpoint for profiles.
func (d *Daemon) logLevelSetting() settings.Setting {
	const name = "log-level"
	current := d.cfg.LogLevel
	return settings.BindText(name, func() string { return current }, func(text string) (func(), error) {
		if d.LogLevel == nil {
			return nil, errors.New("the program that embeds this member controls its log")
		}
		return func() {
			_ = d.LogLevel.UnmarshalText([]byte(text)) // it has been checked
			current = d.LogLevel.String()
		}, d.cfg.CheckTunable(name, text)
	})
}

// retentionSetting binds the retention of automatic compactions, whose spelling depends on their mode.
func (d *Daemon) retentionSetting() settings.Setting {
	current := d.cfg.AutoCompactionRetentionText
	return settings.BindText("auto-compaction-retention", func() string { return current },
		func(text string) (func(), error) {
			retention, err := d.cfg.ParseRetention(text)
			// If the mode changes later, a saved number of hours must not be read as a number of revisions.
			if hours, _ := strconv.Atoi(text); hours > 0 && d.cfg.AutoCompactionMode != config.ModeRevision {
				text += "h"
			}
			return func() {
				d.member.SetCompactRetention(retention)
				current = text
			}, err
		}).Guarded(func(text string) string {
		if retention, _ := d.cfg.ParseRetention(text); d.member.DeletesHistory(retention) {
			return "lets compactions delete history that is kept now"
		}
		return ""
	})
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
	tracing, failure := d.export.state()
	spec, _ := settings.Lookup(name)
	switch requires := spec.Requires; {
	case name == "enable-distributed-tracing" && failure != nil:
		return "tracing could not be set up: " + failure.Error()
	case name == "distributed-tracing-sampling-rate" && value != "0" && !tracing.on:
		return "tracing is off; set enable-distributed-tracing=true"
	case name == "admission-shares":
		rules, _ := shares.Parse(value) // the registry has checked it
		return shares.Warning(rules)
	case requires != "" && requires != "enable-distributed-tracing" && d.cfg.Text(requires) == "" &&
		value != d.cfg.Text(name):
		return "this member has no --" + requires
	}
	return ""
}

func (d *Daemon) process() report.Process {
	p := report.Process{DataDir: d.cfg.DataDir}
	if to, failure := d.export.state(); to.on && failure == nil {
		if p.Tracing = true; to.address == d.export.configured {
			p.Jaeger = jaegerURL(d.cfg)
		}
	}
	if dir, err := filepath.Abs(p.DataDir); err == nil {
		p.DataDir = dir
	}
	if d.admin != nil {
		p.Socket = d.admin.url.Path
	}
	return p
}
