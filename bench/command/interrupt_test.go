package command_test

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"sluice/bench/process"
)

// The requests' timeout is longer than the test's patience, so only the interrupt can end them.
func TestInterruptEndsARunWhoseClusterDoesNotRespond(t *testing.T) {
	t.Parallel()
	d := startMember(t, process.NeedSluice(t))
	p := start(t, nil, "bench", "--endpoints", d.Client, "--workload=put", "--duration=1h", "--rate=100",
		"--command-timeout=1h")
	p.await("the first second", func() bool { return strings.Contains(p.stderr.String(), "p99") })
	must(t, d.Signal(syscall.SIGSTOP))
	must(t, p.cmd.Process.Signal(os.Interrupt))
	out := p.finish(1)
	wantAll(t, out, "Totals until the interrupt", "the cluster does not respond", "del --prefix")
	wantRates(t, out, "put")
}

func TestOutputPathsAreCheckedBeforeTheRun(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	missing, fresh := filepath.Join(dir, "missing", "file"), filepath.Join(dir, "fresh")
	for _, args := range [][]string{
		{"bench", "--json", fresh, "--report", missing},
		{"bench", "--json", dir},
		{"bench", "--cpuprofile", missing},
		{"bench", "sweep", "--json", missing},
		{"bench", "compare", "--report", missing},
	} {
		p := start(t, nil, args...)
		wantAll(t, p.finish(1), "cannot save the results")
		if p.stdout.String() != "" {
			t.Errorf("%v has begun:\n%s", args, &p.stdout)
		}
	}
	if _, err := os.Stat(fresh); err == nil {
		t.Error("the check has left a file")
	}
}
