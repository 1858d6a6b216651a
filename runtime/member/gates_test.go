package member

import (
	"slices"
	"strings"
	"testing"

	"sluice/runtime/settings"
	"sluice/tracing/metrics"
)

func TestEveryQueueAndBatchLimitHasAGate(t *testing.T) {
	m := run(t, testConfig(t, t.TempDir(), Mailboxes{}))
	defer stop(t, m)
	gates := m.cfg.Metrics.Gates()
	for _, v := range m.Settings().List() {
		limits := strings.HasPrefix(v.Name, "mailbox-") || strings.HasPrefix(v.Name, "batch-") ||
			slices.Contains([]string{"flight-bytes", "raft-uncommitted-bytes", "revoke-rate"}, v.Name)
		if _, metered := gates[v.Name]; limits && !metered {
			t.Errorf("%s has no gate meter", v.Name)
		}
	}
}

func TestMailboxesShowTheSettingsThatSizeThem(t *testing.T) {
	m := run(t, testConfig(t, t.TempDir(), Mailboxes{}))
	defer stop(t, m)
	changes := []settings.Change{{Name: "mailbox-persist", Value: "9"}, {Name: "mailbox-replicate", Value: "7"}}
	if _, err := m.Settings().Change(changes, "test"); err != nil {
		t.Fatal(err)
	}
	for box, want := range map[string]metrics.Setting{
		"persist":          {Name: "mailbox-persist", Value: 9, Text: "9"},
		"replicate-acks":   {Name: "mailbox-persist", Value: 9, Text: "9"},
		"replicate-intake": {Name: "mailbox-replicate", Value: 7, Text: "7"},
		"replicate-peers":  {Name: "mailbox-replicate", Value: 7, Text: "7"},
		"propose":          {Name: "mailbox-propose-bytes", Value: 64 << 20, Text: "64MiB"},
	} {
		if got := m.cfg.Metrics.MailboxSettings(box); !slices.Contains(got, want) {
			t.Errorf("%s shows %v, want %v", box, got, want)
		}
	}
}
