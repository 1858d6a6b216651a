//go:build long

package command_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice/tests/testkit/need"
)

func TestTimedRunPrintsEachSecondAndEndsWithOneScreen(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "report.html")
	p := start(t, nil, "bench", "--members=5", "--workload=watch", "--duration=4s", "--rate=50", "--report", file)
	wantAll(t, p.finish(0), "ops/s p50", "Mean fsync: m1", "Advice:")
	if out := p.stdout.String(); strings.Count(out, "\n") > 45 || strings.Count(p.stderr.String(), " p99 ") < 2 {
		t.Errorf("want a line each second, and at most 45 more:\n%s%s", &p.stderr, out)
	}
	html, err := os.ReadFile(file)
	must(t, err)
	wantAll(t, string(html), "Throughput of watch", "Latency of watch")
}

func TestTimedRunEndsBeforeTheDatabaseQuota(t *testing.T) {
	t.Parallel()
	const quota = "--quota-backend-bytes=16777216"
	d := startMember(t, need.Sluice(t), quota)
	unchanged := plant(t, connect(t, d), defaultPrefix)
	for _, target := range []string{"--endpoints=" + d.Client, "--sluice-flags=" + quota} {
		p := start(t, nil, "bench", target, "--workload=put", "--duration=1h", "--size=30000")
		wantAll(t, p.finish(0), "ended early")
	}
	unchanged()
}

func TestBadDurationsAreUsageErrors(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"0s": "at least 1s", "5s --ops 100": "either", "2s --rate 0.1": "no operation is due",
		"5s --workload fleet": "does not apply",
	} {
		wantAll(t, start(t, nil, strings.Fields("bench --duration "+args)...).finish(2), want)
	}
}
