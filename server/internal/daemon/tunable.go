package daemon

import (
	"context"
	"time"

	"sluice/runtime/settings"
	"sluice/server/admin"
)

// tuned returns the start-up values that are applied through the settings registry.
func (d *Daemon) tuned() []settings.Change {
	return append(d.cfg.StartupChanges(), derivedChanges(&d.memory)...)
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
		CheckToken: d.clients.CheckRootToken, CheckPassword: d.clients.CheckRootPassword,
		CheckCertificate: func(ctx context.Context) error { return d.clients.CheckAdmin(ctx, "") },
		Instance:         d.instance, Changed: d.pipeline.SettingsChanged, Cluster: d.adminCluster,
	}
}
