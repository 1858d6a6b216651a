package controlplane

import (
	"os"
	"strings"
	"testing"
	"time"

	"sluice/bench/programs"
	"sluice/bench/report/term"
)

func TestMain(m *testing.M) {
	code := m.Run()
	programs.CleanUp()
	os.Exit(code)
}

func TestReportFailsIfTheWorkloadMispredictsARatio(t *testing.T) {
	pair := func(cpu time.Duration, peakMiB int64) comparison {
		return comparison{
			sluice: []result{{requests: 1000, cpu: cpu, peak: peakMiB << 20}},
			etcd:   []result{{requests: 2000, cpu: 2 * time.Second, peak: 100 << 20}},
		}
	}
	actual := pair(600*time.Millisecond, 70)
	for _, c := range []struct {
		predicted comparison
		missed    string
	}{
		{pair(680*time.Millisecond, 60), ""},
		{pair(700*time.Millisecond, 70), "CPU"},
		{pair(600*time.Millisecond, 59), "peak memory"},
	} {
		var out strings.Builder
		err := report(term.NewWriter(&out), actual, c.predicted)
		if (err == nil) != (c.missed == "") || err != nil && !strings.HasPrefix(err.Error(), c.missed) {
			t.Errorf("got %v, want a miss of %q:\n%s", err, c.missed, &out)
		}
		if text := strings.Join(strings.Fields(out.String()), " "); !strings.Contains(text, "plane 600 1000 0.60") {
			t.Errorf("no CPU ratio in:\n%s", &out)
		}
	}
}
