package runtime

import (
	"slices"
	"strings"

	"sluice/internal/pacer"
	"sluice/mailbox"
	"sluice/runtime/settings"
	"sluice/tracing/metrics"
)

// mailboxLimits names the settings for the limits of one mailbox. A limit without a setting is empty.
type mailboxLimits struct{ capacity, bytes, batch string }

// tunableMailboxes lists the mailboxes that have settings, apart from those towards peers.
var tunableMailboxes = map[string]mailboxLimits{
	"propose":          {"mailbox-propose", "mailbox-propose-bytes", ""},
	"propose-system":   {"mailbox-system", "mailbox-system-bytes", ""},
	"replicate-intake": {"mailbox-replicate", "", "batch-replicate"},
	"replicate-peers":  {"mailbox-replicate", "", ""},
	"persist":          {"mailbox-persist", "", "batch-persist"},
	"apply":            {"mailbox-apply", "", "batch-apply"},
	"watch":            {"mailbox-watch", "mailbox-watch-bytes", "batch-watch"},
	"expire":           {"mailbox-expire", "", "batch-expire"},
	"revoker":          {"mailbox-expire", "", ""},
	"backend":          {"mailbox-backend", "", "batch-backend"},
}

// MailboxSettings returns the names of the settings that size a mailbox, the one for its capacity first. A mailbox of
// fixed size has none.
func MailboxSettings(name string) []string {
	switch peer := strings.HasPrefix(name, "peer-"); {
	case name == "replicate-acks":
		return []string{"mailbox-persist", "mailbox-apply"}
	case peer && strings.HasSuffix(name, "-control"):
		return []string{"mailbox-peer-control"}
	case peer && strings.HasSuffix(name, "-log"):
		return []string{"mailbox-peer-log"}
	}
	limits := tunableMailboxes[name]
	return slices.DeleteFunc([]string{limits.capacity, limits.bytes}, func(s string) bool { return s == "" })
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

// meterGates registers every limit that can make work wait. Limits with the same name are added up.
func (m *Member) meterGates() {
	parts := map[string][]func() mailbox.GateStats{}
	register := func(name string, read func() mailbox.GateStats) {
		if name != "" {
			parts[name] = append(parts[name], read)
		}
	}
	m.propose.MeterGates(register)
	m.replicate.MeterGates(register)
	m.persist.MeterGates(register)
	m.backend.MeterGates(register)
	m.expire.MeterGates(register)
	register(pacer.Gate, m.pacing.gate.Stats)
	for _, box := range m.mailboxes() {
		limits, tunable := tunableMailboxes[box.Stats().Name]
		if !tunable {
			continue
		}
		if box.Stats().BytesMax > 0 && limits.bytes == "" {
			limits.bytes = box.Stats().Name + "-bytes"
		}
		register(limits.capacity, func() mailbox.GateStats { return box.Stats().AtCapacity })
		register(limits.bytes, func() mailbox.GateStats { return box.Stats().AtBytesMax })
		register(limits.batch, func() mailbox.GateStats { return box.Stats().AtBatchMax })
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
