package controlplane

import (
	"os"
	"strings"
	"testing"
	"time"

	"sluice/bench/launch"
	"sluice/bench/programs"
	"sluice/bench/report/term"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/need"
)

func TestMain(m *testing.M) {
	code := m.Run()
	programs.CleanUp()
	os.Exit(code)
}

// A run ends without an error only if its deployments were scheduled, started and replaced.
func TestControlPlaneRollsOutDeployments(t *testing.T) {
	longtest.Only(t)
	if err := findKubernetes(kubernetesDir()); err != nil {
		need.SkipMissing(t, err)
	}
	sluice := launch.Config{Program: need.Sluice(t), Count: 3}
	r, err := measure(t.Context(), sluice, controlPlane(kubernetesDir(), 3*time.Second), "")
	if err != nil {
		t.Fatal(err)
	}
	// The config maps alone make 119 revisions, and the pods' status and events 55.
	if r.revisions < 174 || r.requests < 174 || r.cpu <= 0 || r.peak < r.anonymous || r.anonymous <= 0 {
		t.Errorf("implausible result %+v", r)
	}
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
