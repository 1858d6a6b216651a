//go:build long

package command_test

import (
	"path/filepath"
	"testing"

	"sluice/bench/command/measure"
	"sluice/bench/report/saved"
	"sluice/tests/testkit/need"
)

func TestPacedAPIServerWorkloadLeavesARunningClusterUnchanged(t *testing.T) {
	t.Parallel()
	d, file := startMember(t, need.Sluice(t)), filepath.Join(t.TempDir(), "stages.json")
	unchanged := plant(t, connect(t, d), defaultPrefix)
	out := start(t, nil, "bench", "--endpoints", d.Client, "--workload=apiserver", "--rate=100", "--ops=100",
		"--json", file).finish(0)
	wantAll(t, out, "apiserver, 64 clients, 100 ops/s, 1 endpoint")
	wantRates(t, out, "apiserver")
	results, err := saved.Read[measure.StageResults](file)
	must(t, err)
	if results.Run.Rate > 100 {
		t.Errorf("%v operations per second exceed the rate", results.Run.Rate)
	}
	unchanged()
}

func TestPacedRunMayHaveMoreClientsThanOperations(t *testing.T) {
	t.Parallel()
	wantAll(t, start(t, nil, "bench", "--rate=100", "--clients=64", "--ops=5").finish(0), "put, 5 clients")
}

func TestBenchRejectsAnImpossibleRate(t *testing.T) {
	t.Parallel()
	for _, rate := range []string{"-1", "NaN", "1e-30", "Inf"} {
		wantAll(t, start(t, nil, "bench", "--rate="+rate).finish(2), "--rate must be between")
	}
}
