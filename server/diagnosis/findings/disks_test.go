package findings

import (
	"strings"
	"testing"
	"time"

	"sluice/internal/calls"
	"sluice/internal/condition"
)

func TestSlowDiskIsCalledUnfeltOnlyBesideAFastQuorum(t *testing.T) {
	slow := &Figures{Stages: []Stage{
		{Name: "persist", InHand: 294 * time.Millisecond, Fsync: 4 * SlowAbove, FsyncMean: 301 * time.Millisecond},
	}}
	for name, c := range map[string]struct {
		third     *Figures
		slowCalls float64
		unfelt    bool
	}{
		"one slow disk": {&Figures{}, 0, true}, "two slow disks": {slow, 0, false},
		"an unknown disk": {nil, 0, false}, "slow calls": {&Figures{}, 10, false},
	} {
		cluster := Cluster{HasLeader: true, Calls: calls.Record{
			Writes: 100, Groups: []calls.Group{{Label: calls.Label{Outcome: calls.Slow}, Count: c.slowCalls}},
		}}
		for i, f := range []*Figures{slow, {}, c.third} {
			m := Member{ID: []string{"m1", "m2", "m3"}[i], Figures: f}
			if f != nil {
				m.Conditions = condition.About(m.ID, "", f.Conditions(false)...)
			}
			cluster.Members = append(cluster.Members, m)
		}
		text := Assess(cluster)[0].Text
		if !strings.HasPrefix(text, "The disk of m1 takes 301 ms for a sync.") || strings.Contains(text, DiskRisk) != c.unfelt {
			t.Errorf("%s: %s", name, text)
		}
	}
}
