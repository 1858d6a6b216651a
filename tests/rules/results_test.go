//go:build integration || long

package rules

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"sluice/tests/testkit/external"
)

func TestReleaseRepeatsOnlyJobsThatHaveNotPassedWithTheirInputs(t *testing.T) {
	external.Need(t)
	clone := t.TempDir()
	// run commits the inputs, and runs the jobs a and b. The second ends with the given command.
	run := func(inputs, end string) (ran, table string) {
		cmd := exec.CommandContext(t.Context(), "bash", "-c", `source ../../.ci/results; cd "$2"; git init -q
			echo $0 >inputs; git add inputs; git -c user.name=test -c user.email= commit -q --allow-empty -m inputs
			record_results recorded
			job $tree a printf a; job $tree b sh -c "printf b; $1"; echo; print_results`, inputs, end, clone)
		cmd.Env = append(os.Environ(), "binaries="+t.TempDir(), "GIT_CONFIG_GLOBAL="+os.DevNull)
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		ran, table, _ = strings.Cut(string(out), "\n")
		return ran, table
	}
	for i, step := range []struct {
		inputs, end, ran string
		passed, failures int
	}{
		{"old", "exit 130", "ab", 1, 0},
		{"old", "exit 1", "b", 1, 1},
		{"old", "exit 0", "b", 2, 1},
		{"old", "exit 0", "", 2, 1},
		{"new", "echo edited >inputs", "ab", 1, 1},
		{"new", "exit 0", "b", 2, 1},
	} {
		ran, table := run(step.inputs, step.end)
		jobs, failures, _ := strings.Cut(table, "Failures")
		if ran != step.ran || strings.Count(jobs, "passed") != step.passed || strings.Count(failures, " b ") != step.failures {
			t.Errorf("run %d: got the jobs %q, want %+v:\n%s", i, ran, step, table)
		}
	}
}
