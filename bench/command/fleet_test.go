//go:build long

package command_test

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/command/measure"
	"sluice/bench/load/fleet"
	"sluice/tests/testkit/need"
)

func startFleet(t *testing.T, args ...string) *program {
	t.Helper()
	return start(t, nil, append([]string{"bench", "--workload", "fleet", "--period", "1s"}, args...)...)
}

func TestFleetRunsEveryPhase(t *testing.T) {
	saved, page := filepath.Join(t.TempDir(), "fleet.json"), filepath.Join(t.TempDir(), "fleet.html")
	out := startFleet(t, "--nodes", "50", "--json", saved, "--report", page).finish(0)
	wantAll(t, out, "CPU time of one period", "Result: 50 nodes")
	data, err := os.ReadFile(saved)
	must(t, err)
	var results measure.FleetResults
	must(t, json.Unmarshal(data, &results))
	trial := results.Fleet.Main()
	for _, name := range fleet.PhaseNames() {
		if p := trial.Phase(name); p.Seconds == 0 || p.Failed > 0 {
			t.Errorf("phase %s: %+v", name, p)
		}
	}
	if trial.Phase(fleet.NameSteady).WatchP99 == 0 || trial.Phase(fleet.NameCacheCheck).PageMax == 0 {
		t.Errorf("watch delay or list latency is missing:\n%s", out)
	}
	data, err = os.ReadFile(page)
	must(t, err)
	wantAll(t, string(data), "watch delay, p99", "anonymous memory", "Write p99: must be under 1 s")
}

func TestFleetCompactsARunningClusterOnlyOnRequest(t *testing.T) {
	d := startMember(t, need.Sluice(t), "--max-txn-ops=40")
	c := connect(t, d)
	check := plant(t, c, "/sluice-bench/")
	wantAll(t, startFleet(t, "--nodes", "20", "--endpoints", d.Client).finish(0), "--compact allows it")
	check()
	startFleet(t, "--nodes", "5", "--endpoints", d.Client, "--compact", "--phases", "compaction").finish(0)
	if _, err := c.Get(t.Context(), "/a", clientv3.WithRev(1)); !errors.Is(err, rpctypes.ErrCompacted) {
		t.Errorf("after --compact, reading the first revision gives %v", err)
	}
	wantAll(t, startFleet(t, "--nodes", "9000", "--endpoints", d.Client).finish(1), "quota", "Reduce --nodes")
}

func TestFleetNamesBadArguments(t *testing.T) {
	for args, want := range map[string]string{
		"--nodes 0":            "invalid --nodes",
		"--start-nodes 5":      "requires --nodes max",
		"--period 1h":          "--period must be between",
		"--phases dance":       "unknown phase",
		"--rate 5":             "--rate does not apply",
		"--compact":            "--compact requires --endpoints",
		"--workload put":       "--period requires --workload fleet",
		"--workload put,fleet": "cannot be combined",
	} {
		wantAll(t, startFleet(t, strings.Fields(args)...).finish(2), want)
	}
}
