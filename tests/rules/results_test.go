package rules

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"sluice/internal/testkit/external"
)

func TestReleaseRepeatsOnlyJobsThatHaveNotPassedWithTheirInputs(t *testing.T) {
	external.Need(t)
	results := filepath.Join(t.TempDir(), "results.tsv")
	// run runs the jobs a and b. The second ends with the given status.
	run := func(inputs, status string) (ran, table string) {
		cmd := exec.CommandContext(t.Context(), "bash", "-c", `source ../../.ci/results; touch "$results"
			job $0 a printf a; job $0 b sh -c "printf b; exit $1"; echo; print_results`, inputs, status)
		cmd.Env = append(os.Environ(), "results="+results, "binaries="+t.TempDir())
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		ran, table, _ = strings.Cut(string(out), "\n")
		return ran, table
	}
	for i, step := range []struct {
		inputs, status, ran string
		passed, failures    int
	}{
		{"old", "130", "ab", 1, 0},
		{"old", "1", "b", 1, 1},
		{"old", "0", "b", 2, 1},
		{"old", "0", "", 2, 1},
		{"new", "0", "ab", 2, 1},
	} {
		ran, table := run(step.inputs, step.status)
		jobs, failures, _ := strings.Cut(table, "Failures")
		if ran != step.ran || strings.Count(jobs, "passed") != step.passed || strings.Count(failures, " b ") != step.failures {
			t.Errorf("run %d: got the jobs %q, want %+v:\n%s", i, ran, step, table)
		}
	}
}
