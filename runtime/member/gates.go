package member

import (
	"sluice/internal/gates"
	"sluice/internal/mailboxes"
	"sluice/internal/pacer"
	"sluice/mailbox"
	"sluice/runtime/settings"
	"sluice/tracing/metrics"
	"sluice/tracing/tracer"
)

// MailboxSettings returns the names of the settings that size a mailbox, the one for its capacity first. A mailbox of
// fixed size has none.
func MailboxSettings(name string) []string {
	spec, _ := mailboxes.Lookup(name)
	return spec.Settings()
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

// observableGates is a mailbox whose gates can have spans.
type observableGates interface {
	ObserveGates(capacity, bytesMax, batchMax func(closed bool))
}

var _, _ observableGates = (*mailbox.Mailbox[int])(nil), (*credited[int])(nil)

// meterGates registers the member's gates with the metrics and the tracer. Those with the same name are added up.
func (m *Member) meterGates(local *tracer.Home) {
	parts := map[string][]func() mailbox.GateStats{}
	register := func(name string, read func() mailbox.GateStats) {
		if name != "" {
			parts[name] = append(parts[name], read)
		}
	}
	observer := func(name string) func(bool) { return m.cfg.Tracer.GateObserver(local, name) }
	for _, stage := range []map[string]*mailbox.Gate{
		m.propose.Gates(), m.replicate.Gates(), m.persist.Gates(), m.backend.Gates(), m.expire.Gates(),
	} {
		for name, gate := range stage {
			register(name, gate.Stats)
			gate.Observe(observer(name))
		}
	}
	register(gates.VolumeReserve, m.space.Gate.Stats)
	register(pacer.Gate, m.pacing.gate.Stats)
	for _, box := range m.mailboxes() {
		spec, _ := mailboxes.Lookup(box.Stats().Name)
		capacity, bytes, batch := spec.Gates()
		register(capacity, func() mailbox.GateStats { return box.Stats().AtCapacity })
		register(bytes, func() mailbox.GateStats { return box.Stats().AtBytesMax })
		register(batch, func() mailbox.GateStats { return box.Stats().AtBatchMax })
		if box, ok := box.(observableGates); ok && capacity != "" {
			box.ObserveGates(observer(capacity), observer(bytes), observer(batch))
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
