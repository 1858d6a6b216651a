package runtime

import (
	"strings"

	"sluice/internal/gates"
	"sluice/internal/mailboxes"
	"sluice/internal/pacer"
	"sluice/mailbox"
	"sluice/runtime/settings"
	"sluice/tracing"
	"sluice/tracing/metrics"
)

// MailboxSettings returns the names of the settings that size a mailbox, the one for its capacity first. A mailbox of
// fixed size has none.
func MailboxSettings(name string) []string {
	limits, _ := mailboxes.Lookup(name)
	return limits.Settings()
}

func (m *Member) mailboxSettingValues(mailbox string) (values []metrics.Setting) {
	for _, name := range MailboxSettings(mailbox) {
		text, _ := m.cfg.Settings.Get(name)
		if n, err := settings.MustLookup(name).Type.Parse(text); err == nil { // else nothing has bound it
			values = append(values, metrics.Setting{Name: name, Value: n, Text: text})
		}
	}
	return values
}

// meterGates registers the member's gates with the metrics and the tracer. Those with the same name are added up.
func (m *Member) meterGates(home *tracing.Home) {
	parts := map[string][]func() mailbox.GateStats{}
	register := func(name string, read func() mailbox.GateStats) {
		if name != "" {
			parts[name] = append(parts[name], read)
		}
	}
	observer := func(name string) func(bool) { return m.cfg.Tracer.GateObserver(home, name) }
	for _, stage := range []map[string]*mailbox.Gate{
		m.propose.Gates(), m.replicate.Gates(), m.persist.Gates(), m.backend.Gates(), m.expire.Gates(),
	} {
		for name, gate := range stage {
			register(name, gate.Stats)
			gate.Observe(observer(name))
		}
	}
	register(gates.PrefixQuota, m.quota.Gate.Stats)
	register(gates.VolumeReserve, m.space.Gate.Stats)
	register(pacer.Gate, m.pacing.gate.Stats)
	for _, box := range m.mailboxes() {
		limits, _ := mailboxes.Lookup(box.Stats().Name)
		if limits.Capacity == "" || strings.HasPrefix(box.Stats().Name, "peer-") { // peers come and go
			continue
		}
		if box.Stats().BytesMax > 0 && limits.Bytes == "" {
			limits.Bytes = box.Stats().Name + "-bytes"
		}
		register(limits.Capacity, func() mailbox.GateStats { return box.Stats().AtCapacity })
		register(limits.Bytes, func() mailbox.GateStats { return box.Stats().AtBytesMax })
		register(limits.Batch, func() mailbox.GateStats { return box.Stats().AtBatchMax })
		if box, ok := box.(interface{ ObserveGates(_, _, _ func(bool)) }); ok {
			box.ObserveGates(observer(limits.Capacity), observer(limits.Bytes), observer(limits.Batch))
		}
	}
	for name, reads := range parts {
		m.cfg.Metrics.AddGate(name, func() (sum mailbox.GateStats) {
			for _, read := range reads {
				sum = sum.Plus(read())
			}
			return sum
		})
	}
	m.cfg.Metrics.SetMailboxSettings(m.mailboxSettingValues)
}
