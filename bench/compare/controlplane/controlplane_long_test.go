//go:build long

package controlplane

import (
	"io"
	"path/filepath"
	"testing"

	"sluice/bench/command/host"
	"sluice/bench/compare"
	"sluice/bench/programs"
	"sluice/bench/report/saved"
	"sluice/tests/testkit/need"
)

// A run ends without an error only if its deployments were scheduled, started and replaced.
func TestControlPlaneRollsOutDeployments(t *testing.T) {
	if err := findKubernetes(kubernetesDir()); err != nil {
		need.SkipMissing(t, err)
	}
	need.Sluice(t)
	file := filepath.Join(t.TempDir(), "results.json")
	h := host.Host{Stdout: io.Discard, Stderr: io.Discard, Program: programs.Sluice}
	args := []string{"--alone", "--duration=3s", "--json", file}
	if err := (compare.Suite{Script: Run}).Run(t.Context(), h, args); err != nil {
		t.Fatal(err)
	}
	results, err := saved.Read[compare.Results](file)
	if err != nil {
		t.Fatal(err)
	}
	value := func(name string) float64 { return compare.Result{Runs: results.Runs}.Value(compare.Sluice, name) }
	anonymous := value("anonymous memory at the end, MiB")
	// The config maps alone make 119 revisions, and the pods' status and events 55.
	plausible := value("revisions") >= 174 && value(requests) >= 174 && value(cpuPerRequest) > 0 &&
		value(peakMemory) >= anonymous && anonymous > 0
	if !plausible {
		t.Errorf("implausible result %+v", results.Runs)
	}
}
