package incidents

import (
	"testing"
	"time"

	"sluice/internal/cause"
	"sluice/internal/condition"
	"sluice/server/report"
)

func TestMinuteGivesTheAdviceThatExplainsMost(t *testing.T) {
	at := func(second int, harm float64, a report.Advice, found ...condition.Condition) *look {
		a.Seconds = float64(second)
		return &look{harm: harm, cluster: &report.Cluster{At: time.Unix(int64(second), 0), Advice: &a, Findings: found}}
	}
	cpu, disk := report.Advice{Bottleneck: cause.CPU}, report.Advice{Bottleneck: cause.Disk}
	diskEnded := report.Advice{Bottleneck: cause.Disk, Ended: 5}
	cutOff := at(5, 0, report.Advice{Bottleneck: cause.Network}, condition.Unreachable.Bad("m3 is not connected."))
	for name, c := range map[string]struct {
		looks []*look
		want  int // the second of the look
	}{
		"a load's first second is revised":        {[]*look{at(1, 0, cpu), at(20, 0, diskEnded)}, 20},
		"a cause is described while it lasts":     {[]*look{at(3, 0, disk), at(20, 0, diskEnded)}, 3},
		"the calls that a fault held up end":      {[]*look{cutOff, at(8, 200, cpu), at(59, 210, cpu)}, 5},
		"another cause does much more harm later": {[]*look{cutOff, at(8, 2, cpu), at(40, 200, disk)}, 40},
	} {
		var o openMinute
		for _, l := range c.looks {
			o.keep(l)
		}
		if got := o.kept.cluster.At.Unix(); got != int64(c.want) {
			t.Errorf("%s: kept the look of second %d, want %d", name, got, c.want)
		}
	}
}
