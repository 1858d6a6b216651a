package daemon

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"sluice/internal/gates"
	"sluice/internal/mailboxes"
	"sluice/mailbox"
	"sluice/runtime/settings"
	"sluice/server/memory"
)

func TestEveryMailboxMatchesItsRow(t *testing.T) {
	d := startWithEveryMetric(t, "--archive-url="+t.TempDir())
	boxes, _ := d.metrics.Flow()
	for spec := range mailboxes.All() {
		if spec.PerPeer() || spec.Name == "tracer" || spec.Name == "exporter" {
			continue // package tune checks these in a cluster with tracing
		}
		i := slices.IndexFunc(boxes, func(b mailbox.Metered) bool { return b.Stats().Name == spec.Name })
		if i < 0 {
			t.Errorf("mailbox %s has no metrics: return it from Member.mailboxes in runtime/member/member.go", spec.Name)
			continue
		}
		if spec.Capacity == "" {
			continue
		}
		stats := boxes[i].Stats
		if limited := stats().BytesMax > 0; limited != (spec.Bytes != "" || spec.FixedBytes) {
			t.Errorf("mailbox %s: its row must have Bytes or FixedBytes exactly if it has a byte limit", spec.Name)
		}
		wantSizedBy(t, d, spec.Name, spec.Capacity, func() int64 {
			if spec.Name == "persist" {
				return int64(stats().Capacity - 1) // one slot is for a checkpoint
			}
			return int64(stats().Capacity)
		})
		if spec.Bytes != "" {
			wantSizedBy(t, d, spec.Name, spec.Bytes, func() int64 { return stats().BytesMax })
		}
	}
}

// wantSizedBy checks that a limit of a mailbox starts at the default of a setting, and follows it.
func wantSizedBy(t *testing.T, d *Daemon, box, setting string, limit func() int64) {
	t.Helper()
	usual := settings.MustLookup(setting).DefaultNumber()
	if got := limit(); got != usual {
		t.Errorf("mailbox %s is created with the limit %d, but the default of %s is %d", box, got, setting, usual)
	}
	for _, want := range []int64{usual + 1, usual} {
		_, err := d.settings.Change([]settings.Change{{Name: setting, Value: strconv.FormatInt(want, 10)}}, "test")
		must(t, err)
		if got := limit(); got != want {
			t.Errorf("mailbox %s has the limit %d after %s=%d", box, got, setting, want)
		}
	}
}

func TestEveryMailboxWithASizeInBytesCountsTowardsTheMemoryLimit(t *testing.T) {
	for spec := range mailboxes.All() {
		if spec.Bytes != "" && (!slices.Contains(memory.Settings(), spec.Bytes) || mailboxOwner(spec.Name) == "") {
			t.Errorf("add %s to owners in server/memory/plan.go, and %s to mailboxOwner", spec.Bytes, spec.Name)
		}
	}
}

func TestEveryMailboxBelongsToAStageOnThePage(t *testing.T) {
	const path = "server/features/diagnosis/statuspage/page/words.js"
	words, err := os.ReadFile(repository + "/" + path)
	must(t, err)
	_, stages := startWithEveryMetric(t).metrics.Flow()
	metered := map[string]bool{}
	for _, stage := range stages {
		name := stage.Name()
		metered[name] = true
		if !strings.Contains(string(words), `["`+name+`", `) {
			t.Errorf("add the stage %s to STAGES in %s", name, path)
		}
	}
	for spec := range mailboxes.All() {
		if !metered[spec.Stage] && spec.Stage != mailboxes.NoStage && !spec.PerPeer() {
			t.Errorf("mailbox %s: its Stage %q is not among the meters in runtime/member/member.go", spec.Name, spec.Stage)
		}
	}
}

// The tests of packages tracing and advice check that each gate of the table has a span and shows in the advice.
func TestEveryGateIsDeclaredAndRegistered(t *testing.T) {
	registered := startWithEveryMetric(t, "--archive-url="+t.TempDir(), "--memory-limit=300MiB").metrics.Gates()
	for name := range registered {
		if _, ok := gates.Table[name]; !ok {
			t.Errorf("add the gate %s to the table in internal/gates", name)
		}
	}
	for name := range gates.Table {
		if _, ok := registered[name]; !ok {
			t.Errorf("the gate %s has no metrics: meterGates in runtime/member/gates.go does not reach it", name)
		}
	}
}
