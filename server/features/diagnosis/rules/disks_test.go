package rules

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"sluice/internal/calls"
	"sluice/server/report"
	"sluice/tracing/metrics"
)

// syncs gives a member some syncs of one duration in its last ten seconds.
func (c *fixture) syncs(i int, n uint64, each time.Duration) {
	micros := float64(each.Microseconds())
	c.Members[i].Figures.Stages = []report.Stage{{Name: "persist", Fsync: &report.Spread{Count: n, Worst: micros}, FsyncMean: micros}}
}

func TestSlowDiskIsCalledUnfeltOnlyBesideAFastQuorum(t *testing.T) {
	for name, c := range map[string]struct {
		third     func(*fixture)
		slowCalls float64
		unfelt    bool
	}{
		"one slow disk":   {func(*fixture) {}, 0, true},
		"two slow disks":  {func(c *fixture) { c.syncs(2, 30, time.Second) }, 0, false},
		"an unknown disk": {func(c *fixture) { c.Members[2].Figures = nil }, 0, false},
		"slow calls":      {func(*fixture) {}, 10, false},
	} {
		found := assess(func(f *fixture) {
			f.Calls = &report.Calls{Record: calls.Record{
				Writes: 100, Groups: []calls.Group{{Label: calls.Label{Outcome: calls.Slow}, Count: c.slowCalls}},
			}}
			f.syncs(0, 30, 3010*time.Millisecond)
			c.third(f)
		})
		text := found[0].Text
		if !strings.HasPrefix(text, "The disk of m1 takes 3 s for a sync.") || strings.Contains(text, DiskRisk) != c.unfelt {
			t.Errorf("%s: %s", name, text)
		}
	}
}

func TestStatusAdviceAndAlertAgreeOnASlowDisk(t *testing.T) {
	for each, slow := range map[time.Duration]bool{SlowSync - time.Millisecond: false, SlowSync + time.Millisecond: true} {
		members := healthy()
		members[2].Meters.Stages["persist"] = metrics.StageCounts{Disk: metrics.Timing{Count: 30, Seconds: 30 * each.Seconds()}}
		found, advice := assess(func(c *fixture) { c.syncs(2, 30, each) }), advise(withVerdicts(members), true)
		if (len(found) > 0) != slow || (advice.Concern == report.UnfeltDisk) != slow {
			t.Errorf("at %v, the findings are %v, and the advice is %q", each, found, advice.Summary)
		}
	}
	alerts, err := os.ReadFile("../../../../deploy/alerts.yaml")
	want := fmt.Sprintf(`rate(sluice_stage_fsync_seconds_count{stage="persist"}[5m]) > %g`+"\n", SlowSync.Seconds())
	if err != nil || !strings.Contains(string(alerts), want) {
		t.Errorf("the alerts lack %s: %v", want, err)
	}
}
