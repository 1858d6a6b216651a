//go:build long

package command_test

import (
	"path/filepath"
	"testing"

	"sluice/bench/command/measure"
	"sluice/bench/report/saved"
	"sluice/tests/testkit/need"
)

func TestSearchFindsTheSpeedThatASlowDiskAllows(t *testing.T) {
	t.Parallel()
	etcd := need.Oracle(t).Etcd
	file, results := recordTraffic(t, etcd), filepath.Join(t.TempDir(), "etcd.json")
	search := []string{"bench", "--replay", file, "--speed", "max", "--duration", "1s", "--latency", "500ms"}
	start(t, nil, append(search, "--server", etcd, "--json", results)...).finish(0)
	fast, err := saved.Read[measure.StageResults](results)
	must(t, err)
	if fast.Run.Replay.Most < 1 {
		t.Errorf("etcd does not carry its own traffic: %+v", fast.Run)
	}
	out := start(t, nil, append(search, "--slow-disk", "600ms", "--against", results)...).finish(0)
	wantAll(t, out, "Even the recorded speed misses", " times on etcd 3.7.4")
}
