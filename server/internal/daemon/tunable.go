package daemon

import (
	"strings"
	"time"

	"sluice/runtime/settings"
	"sluice/server/admin"
)

const (
	warningMax    = time.Hour
	readBudgetMax = 1 << 40
	peerRoomMax   = 1 << 16
)

// tuned are the settings that --tune gives.
func (d *Daemon) tuned() []settings.Change {
	var list []settings.Change
	for _, pair := range d.cfg.Tune {
		name, value, _ := strings.Cut(pair, "=")
		list = append(list, settings.Change{Name: name, Value: value})
	}
	return list
}

// tunable are the settings of what surrounds the member.
func (d *Daemon) tunable() []settings.Setting {
	s, m, t := d.clients, d.member, d.transport
	return append(d.traceSettings(), []settings.Setting{
		settings.Number("read-budget-bytes", settings.Bytes, 1, readBudgetMax,
			"Bytes of answers being built or sent at one time.", s.ReadBudget, s.SetReadBudget),
		settings.Number("warning-apply-duration", settings.Duration, 0, int64(warningMax),
			"Entries and reads that take longer are logged.",
			func() int64 { return int64(m.WarningDuration()) },
			func(n int64) {
				m.SetWarningDuration(time.Duration(n))
				s.SetWarnings(s.WarnUnary(), time.Duration(n))
			}),
		settings.Number("warning-unary-request-duration", settings.Duration, 0, int64(warningMax),
			"Unary calls that take longer are logged.",
			func() int64 { return int64(s.WarnUnary()) },
			func(n int64) { s.SetWarnings(time.Duration(n), s.WarnApply()) }),
		settings.Number("mailbox-peer-control", settings.Messages, 1, peerRoomMax,
			"Batches without log entries that wait for each other member.",
			func() int64 { control, _ := t.Room(); return int64(control) },
			func(n int64) { _, log := t.Room(); t.SetRoom(int(n), log) }),
		settings.Number("mailbox-peer-log", settings.Messages, 1, peerRoomMax,
			"Batches of log entries that wait for each other member.",
			func() int64 { _, log := t.Room(); return int64(log) },
			func(n int64) { control, _ := t.Room(); t.SetRoom(control, int(n)) }),
	}...)
}

// traceSettings say what is told of.
func (d *Daemon) traceSettings() []settings.Setting {
	t := d.tracer
	return []settings.Setting{
		settings.Number("trace-slow", settings.Duration, 0, int64(time.Hour),
			"Requests that take longer are told of whole. 0 is none.",
			func() int64 { slow, _, _, _ := t.Settings(); return int64(slow) },
			func(n int64) { t.SetSlow(time.Duration(n)) }),
		settings.Number("trace-queued", settings.Duration, 0, int64(time.Hour),
			"Requests that wait longer for propose are told of whole. 0 is none.",
			func() int64 { _, queued, _, _ := t.Settings(); return int64(queued) },
			func(n int64) { t.SetQueued(time.Duration(n)) }),
		settings.Number("distributed-tracing-sampling-rate", settings.PerMillion, 0, 1_000_000,
			"Requests that are sampled, of a million whose client has not decided it.",
			func() int64 { _, _, samples, _ := t.Settings(); return int64(samples) },
			func(n int64) { t.SetSamples(int(n)) }),
		settings.Number("trace-spans-per-second", settings.PerSecond, 0, 10_000_000,
			"Spans that sampling may make in a second. 0: nothing is sampled.",
			func() int64 { _, _, _, spans := t.Settings(); return int64(spans) },
			func(n int64) { t.SetSpansPerSecond(int(n)) }),
	}
}

func (d *Daemon) adminConfig() admin.Config {
	return admin.Config{
		Registry: d.settings, Logger: d.log, AuthEnabled: memberAdapter{d.member}.AuthEnabled,
		CheckToken: d.clients.CheckRootToken, CheckPassword: d.clients.CheckRootPassword,
	}
}
