package rules

import (
	"testing"

	"sluice/server/report/counters"
)

func TestAdviceStaysWithinTheMemoryLimit(t *testing.T) {
	for _, c := range []struct {
		name, current  string
		ceiling        int64 // on m2
		setting, value string
	}{
		{"read-budget-bytes", "1MiB", 30 << 20, "read-budget-bytes", "30MiB"},
		{"read-budget-bytes", "30MiB", 30 << 20, "memory-limit", ""},
		{"read-budget-bytes", "256MiB", 2 << 30, "read-budget-bytes", "1GiB"},
		{"waiting-bytes-max", "1MiB", 60 << 20, "waiting-bytes-max", "60MiB"}, // never 0, which is unlimited
		{"waiting-bytes-max", "60MiB", 60 << 20, "memory-limit", ""},
	} {
		members := healthy()
		set(c.name, c.current)(members)
		members[0].Meters.Gates[c.name] = counters.Gate{Held: 50_000, Closed: 8, Wait: 160, Refused: 50_000}
		members[1].Ceilings = map[string]int64{c.name: c.ceiling}
		if a := advise(members, true); a.Setting != c.setting || a.Recommended != c.value {
			t.Errorf("%+v: got %+v", c, a)
		}
	}
}
