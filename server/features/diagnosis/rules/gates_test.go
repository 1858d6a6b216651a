package rules

import (
	"fmt"
	"strings"
	"testing"

	"sluice/internal/gates"
	"sluice/internal/mailboxes"
	"sluice/server/report/counters"
	"sluice/tracing/metrics"
)

func TestEveryGateShowsInTheAdvice(t *testing.T) {
	described := map[string]string{
		"no-leader": "waited for a leader", "leader-change": "waited for a leader", "sealed-buffers": "database writer",
	}
	for name := range gates.Table {
		members := healthy()
		hold(name, 0.8)(members)
		set(name, "1")(members)
		if strings.HasSuffix(name, "-bytes") {
			set(name, "1MiB")(members)
		}
		for box := range mailboxes.All() {
			members[0].Meters.Mailboxes[box.Name] = counters.Mailbox{Timing: metrics.Timing{Count: 10_000}}
		}
		want, ok := described[name]
		if !ok {
			want = name
		}
		if a := advise(withVerdicts(members), true); !strings.Contains(fmt.Sprint(a.Summary, a.Evidence), want) {
			t.Errorf("add the gate %s to limits in settings.go, or to a list in gates.go; the advice is %+v", name, a)
		}
	}
}

func TestQueuedWritesDoNotHideTheBottleneckBehindThem(t *testing.T) {
	for want, cause := range map[string]change{
		"setting memory-limit": func([]Member) {}, "setting flight-bytes": hold("flight-bytes", 0.5), "disk ": slowDisks,
	} {
		members := healthy()
		cause(members)
		members[0].Meters.Writes.Seconds *= 10
		hold(gates.RunningWrites, 0.9)(members)
		a := advise(withVerdicts(members), true)
		if string(a.Bottleneck)+" "+a.Setting != want || !strings.Contains(fmt.Sprint(a.Evidence), gates.RunningWrites) {
			t.Errorf("want %s: %+v", want, a)
		}
	}
}
