package counters

import (
	"math"
	"testing"
	"time"
)

var epoch = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func TestOnlySteadyGrowthGivesAForecast(t *testing.T) {
	const quota = 1 << 40
	for _, c := range []struct {
		name    string
		seconds int64
		size    func(second int64) int64
		want    float64 // bytes per second
	}{
		{"idle", 7200, func(int64) int64 { return mib }, 0},
		{"just started", 50, func(s int64) int64 { return s * mib }, 0},
		{"steady", 60, func(s int64) int64 { return s * mib }, mib},
		{"a runaway after a quiet hour", 3670, func(s int64) int64 { return max(s-3600, 0) * mib }, mib},
		{"a bulk load that has ended", 150, func(s int64) int64 { return min(s, 120) * mib }, 0},
		{"one burst", 4000, func(s int64) int64 { return min(s/3990, 1) * 500 * mib }, 0},
		{"compaction keeps up", 7200, func(s int64) int64 { return min(s, 600) * mib }, 0},
		{"a step every five minutes", 7290, func(s int64) int64 { return s / 300 * 3000 }, 10},
		{"just defragmented", 330, func(s int64) int64 { return s % 300 * mib }, 0},
	} {
		for _, every := range []int64{1, 10} { // with and without an open page
			var trend Trend
			var got Capacity
			for s := int64(0); s <= c.seconds; s += every {
				got = trend.Observe(Reading{At: epoch.Add(time.Duration(s) * time.Second), Size: c.size(s), Quota: quota})
			}
			left := float64(quota - c.size(c.seconds))
			if math.Abs(got.Growth-c.want) > c.want/10 || c.want == 0 && got.FullIn != 0 ||
				c.want > 0 && math.Abs(got.FullIn*c.want-left) > left/9 {
				t.Errorf("%s, read every %d s: %+v, want %g bytes a second", c.name, every, got, c.want)
			}
			if len(trend.samples) > 722 {
				t.Errorf("%s: %d samples are kept", c.name, len(trend.samples))
			}
		}
	}
}

func TestCompactionIsRecognized(t *testing.T) {
	type step struct {
		minute, revision int64
		want             Compaction
	}
	for _, steps := range [][]step{
		{{0, -1, CompactionNever}, {90, -1, CompactionNever}, {91, 5, CompactionRecent}, {152, 5, CompactionStopped}},
		{{0, 5, CompactionUnknown}, {59, 5, CompactionUnknown}, {61, 5, CompactionStopped}, {62, 9, CompactionRecent}},
	} {
		var trend Trend
		for _, s := range steps {
			r := Reading{At: epoch.Add(time.Duration(s.minute) * time.Minute), CompactRevision: s.revision}
			if got := trend.Observe(r).Compaction; got != s.want {
				t.Errorf("%+v: got %s", s, got)
			}
		}
	}
	if got := new(Trend).Observe(Reading{At: epoch, AutoCompaction: true}).Compaction; got != CompactionAutomatic {
		t.Errorf("before the first automatic compaction: %s", got)
	}
}

const mib = 1 << 20
