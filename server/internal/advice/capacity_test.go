package advice

import (
	"strings"
	"testing"

	"sluice/internal/condition"
	"sluice/server/internal/findings"
)

func TestAlarmsAndLackOfSpaceAreNamed(t *testing.T) {
	alarm := findings.Finding{Level: condition.Bad, Kind: condition.Alarm, Text: "NOSPACE for \x1b[2J"}
	quota := findings.Finding{Level: condition.Warn, Kind: condition.Quota, Text: "nearly full"}
	slow := findings.Finding{Level: condition.Bad, Kind: condition.Slow, Text: "slow"}
	for _, c := range []struct {
		before, after Bottleneck
		found         findings.Finding
		want          string
	}{
		{Idle, Alarm, alarm, `Advice: NOSPACE for \x1b[2J`},
		{Setting, Alarm, alarm, "Advice: NOSPACE"},
		{Leader, Leader, alarm, "- NOSPACE"},
		{Idle, Capacity, quota, "Advice: nearly full"},
		{Disk, Disk, quota, "- nearly full"},
		{Idle, Unknown, slow, "Advice: slow"},
	} {
		a := Advice{Bottleneck: c.before, Summary: "before"}.WithCapacity([]findings.Finding{c.found})
		if a.Bottleneck != c.after || !strings.Contains(a.Text(), c.want) {
			t.Errorf("%s with %s: %s: %s", c.before, c.found.Kind, a.Bottleneck, a.Text())
		}
	}
}
