package autodefrag

import (
	"testing"
	"time"
)

func TestQuotaModeAloneOnlyDefragmentsAScatteredFile(t *testing.T) {
	const quota, percent = 100 << 24, 1 << 24
	for name, c := range map[string]struct {
		total, inUse int64
		want         reason
	}{
		"scattered":        {81, 60, scattered},
		"mostly in use":    {81, 75, ""},
		"far below":        {60, 10, ""},
		"fits after alarm": {10, 10, ""},
	} {
		core, now := core{id: 1, quota: quota, nearQuota: true, onlyNearQuota: true}, time.Now()
		v := view{size: size{c.total * percent, c.inUse * percent}, leader: 1, alarms: []uint64{1, 9}}
		core.step(now, v)
		if p := core.step(now.Add(time.Minute), v); p.reason != c.want || len(p.disarm) > 0 {
			t.Errorf("%s: the plan is %+v, want the reason %q and no disarming", name, p, c.want)
		}
	}
}
