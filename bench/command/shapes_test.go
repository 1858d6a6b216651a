package command_test

import (
	"path/filepath"
	"strings"
	"testing"

	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/need"
)

func besideEtcd(t *testing.T, args string) string {
	t.Helper()
	env := []string{"SLUICE_ETCD=" + filepath.Dir(need.Oracle(t).Etcd)}
	return start(t, env, strings.Fields(args)...).finish(0)
}

func TestShapesRunOnBothServers(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	names := []string{"deleted-first", "lease-user-put", "watch-resume"}
	out := besideEtcd(t, "./bench shapes --factor 0.02 --attempts 1 --only "+strings.Join(names, ","))
	wantAll(t, out, append(names, "of 3 shapes marked")...)
	if strings.Contains(out, "NaN") || strings.Contains(out, "Inf") {
		t.Errorf("a cost is missing:\n%s", out)
	}
}

func TestFailedShapeIsNotCountedAsUnmarked(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	env := []string{"SLUICE_ETCD=" + filepath.Dir(need.Oracle(t).Etcd)}
	out := start(t, env, "./bench", "shapes", "--only", "keys-hot", "--sluice-flags=--square").finish(1)
	wantAll(t, out, "0 of 0 shapes marked; 1 could not be measured.", "member m1 exited")
}

func TestScaleTakesBothServersThroughEveryStep(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	out := besideEtcd(t, "./bench scale --keys 1000 --leases 100")
	for _, server := range []string{"Sluice ", "etcd "} {
		wantAll(t, out, server+"fill", server+"restart", server+"idle", server+"defragment", server+"join",
			server+"put", server+"compact")
	}
	wantAll(t, out, "Sluice replace", "until it votes")
}

func TestScaleLeavesOutSkippedSteps(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	args := strings.Fields("./bench scale --alone --keys 100 --leases 0 --skip defragment,replace")
	out := start(t, nil, args...).finish(0)
	wantAll(t, out, "Sluice restart", "Sluice join", "Sluice compact")
	if strings.Contains(out, "defragment") || strings.Contains(out, "replace") {
		t.Errorf("a skipped step ran:\n%s", out)
	}
}

// The command fails if a key is missing after the restart, on the new member or after the compaction. Half of these
// values are empty, and a record has no field for such a value.
func TestScaleFillsBothServersDirectly(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	out := besideEtcd(t, "./bench scale --direct --keys 1000 --leases 100 --value-bytes 1")
	wantAll(t, out, "written directly", "Sluice compact", "etcd compact")
}

func TestShapesAndScaleExplainThemselves(t *testing.T) {
	t.Parallel()
	wantAll(t, start(t, nil, "./bench", "shapes", "--list").finish(0), "keys-hot 1000 put one key N times")
	for args, want := range map[string]string{
		"./bench shapes --only square": `unknown shape "square"`,
		"./bench shapes --factor 0":    "--factor must be above 0",
		"./bench scale --history 101":  "--history must be between 0 and 100",
		"./bench scale --skip fill":    "choose from defragment, join",
		"./bench scale --keys 0":       "--keys must be between 1 and",
	} {
		wantAll(t, start(t, nil, strings.Fields(args)...).finish(2), want)
	}
	wantAll(t, start(t, nil, "./bench", "scale", "--keys=1000000000", "--value-bytes=32768").finish(1), "GB are free")
}
