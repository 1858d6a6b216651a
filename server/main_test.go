package main

// This package's tests are the end-to-end suite of the unit tests. They run the test binary itself as the program, so
// nothing else is built, and go test's cache sees every change to the daemon.

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

const programVariable = "SLUICE_TEST_DAEMON"

// programEnv makes the test binary run main, and keeps its commands away from the default endpoint.
var programEnv = []string{programVariable + "=1", "SLUICE_DEFAULT_ENDPOINT="}

var check = testkit.Check

func TestMain(m *testing.M) {
	if os.Getenv(programVariable) != "" {
		main()
		return
	}
	testkit.Main(m)
}

func program(t *testing.T) string {
	t.Helper()
	path, err := os.Executable()
	check(t, err)
	return path
}

// start starts a cluster. If the test fails, it prints the end of each member's log.
func start(t *testing.T, size int, flags ...string) *process.Cluster {
	t.Helper()
	c := testkit.Describe(t, testkit.Spec{Programs: slices.Repeat([]string{program(t)}, size), Flags: flags})
	c.SetEnv(programEnv)
	check(t, c.Start(t.Context()))
	t.Cleanup(func() {
		for _, d := range c.Members {
			log := d.Log()
			if _, report, raced := strings.Cut(log, "DATA RACE"); raced {
				t.Errorf("%s has a data race:%s", d.Name, report)
			} else if t.Failed() {
				t.Logf("%s:\n%s", d.Name, log[max(len(log)-4000, 0):])
			}
		}
	})
	return c
}

// sluice runs a subcommand that must succeed, and returns its output.
func sluice(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(wait.Context(t), program(t), args...)
	cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), programEnv...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("sluice %q: %v\n%s", args, err, out)
	}
	return string(out)
}
