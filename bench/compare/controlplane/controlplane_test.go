package controlplane

import (
	"io"
	"os"
	"strings"
	"testing"

	"sluice/bench/compare"
	"sluice/bench/programs"
	"sluice/bench/report/term"
)

func TestMain(m *testing.M) {
	code := m.Run()
	programs.CleanUp()
	os.Exit(code)
}

func TestTheWorkloadMustPredictBothRatios(t *testing.T) {
	run := func(server string, cpu, peak float64) compare.Run {
		figures := []compare.Figure{{Name: cpuPerRequest, Value: cpu}, {Name: peakMemory, Value: peak}}
		return compare.Run{Server: server, Figures: figures}
	}
	pair := func(cpu, peak float64) compare.Result {
		return compare.Result{Runs: []compare.Run{run(compare.Sluice, cpu, peak), run(compare.Etcd, 1000, 100)}}
	}
	for missed, predicted := range map[string]compare.Result{
		"": pair(680, 60), "CPU": pair(700, 70), "peak memory": pair(600, 59),
	} {
		err := checkPrediction(term.NewWriter(io.Discard), pair(600, 70), predicted)
		if (err == nil) != (missed == "") || err != nil && !strings.HasPrefix(err.Error(), missed) {
			t.Errorf("got %v, want a miss of %q", err, missed)
		}
	}
}
