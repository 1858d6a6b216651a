//go:build long

package command_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit/need"
)

// The requests' timeout is longer than the test's own, so only the interrupt can end them.
func TestInterruptEndsARunWhoseClusterDoesNotRespond(t *testing.T) {
	t.Parallel()
	d := startMember(t, need.Sluice(t))
	p := start(t, nil, "bench", "--endpoints", d.Client, "--workload=put", "--duration=1h", "--rate=100",
		"--command-timeout=1h")
	p.await("the first second", func() bool { return strings.Contains(p.stderr.String(), "p99") })
	must(t, d.Signal(syscall.SIGSTOP))
	must(t, p.cmd.Process.Signal(os.Interrupt))
	out := p.finish(1)
	wantAll(t, out, "Totals until the interrupt", "the cluster does not respond", "del --prefix")
	wantRates(t, out, "put")
}

func TestInterruptedFleetPrintsThePhasesThatHaveEnded(t *testing.T) {
	t.Parallel()
	d := startMember(t, need.Sluice(t))
	c := connect(t, d)
	p := start(t, nil, "bench", "--endpoints", d.Client, "--workload=fleet", "--nodes=20", "--period=5m")
	p.await("the steady phase", func() bool { return hasUpdatedKey(t, c) })
	must(t, p.cmd.Process.Signal(os.Interrupt))
	out := p.finish(1)
	wantAll(t, out, "Phases with 20 nodes until the interrupt", "marks fill ")
	if strings.Contains(out, " steady ") || strings.Contains(out, "Result:") {
		t.Errorf("a phase that has not ended is judged:\n%s", out)
	}
}

// hasUpdatedKey reports whether the benchmark has written one of its keys twice, which a fill does not.
func hasUpdatedKey(t *testing.T, c *clientv3.Client) bool {
	t.Helper()
	resp, err := c.Get(t.Context(), "/sluice-bench/", clientv3.WithPrefix(), clientv3.WithKeysOnly())
	must(t, err)
	return slices.ContainsFunc(resp.Kvs, func(kv *mvccpb.KeyValue) bool { return kv.Version > 1 })
}

func TestFleetComparisonNamesBothServers(t *testing.T) {
	d, saved := startMember(t, need.Sluice(t)), filepath.Join(t.TempDir(), "fleet.json")
	args := []string{"--nodes=5", "--phases=steady", "--endpoints", d.Client}
	startFleet(t, append(args, "--json", saved)...).finish(0)
	wantAll(t, startFleet(t, append(args, "--against", saved)...).finish(0), "is from sluice-", "(before) to sluice-")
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
		{"./bench", "compare", "--report", missing},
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
