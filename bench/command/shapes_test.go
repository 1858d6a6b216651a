//go:build long

package command_test

import (
	"path/filepath"
	"strings"
	"testing"

	"sluice/tests/testkit/need"
)

func besideEtcd(t *testing.T, args string) string {
	t.Helper()
	env := []string{"SLUICE_ETCD=" + filepath.Dir(need.Oracle(t).Etcd)}
	return start(t, env, strings.Fields(args)...).finish(0)
}

func TestShapesRunOnBothServers(t *testing.T) {
	t.Parallel()
	names := []string{"deleted-first", "lease-user-put", "watch-resume"}
	out := besideEtcd(t, "./bench compare shapes --factor 0.02 --attempts 1 --only "+strings.Join(names, ","))
	wantAll(t, out, append(names, "of 3 shapes marked")...)
	if strings.Contains(out, "NaN") || strings.Contains(out, "Inf") {
		t.Errorf("a cost is missing:\n%s", out)
	}
}

func TestFailedShapeIsNotCountedAsUnmarked(t *testing.T) {
	t.Parallel()
	env := []string{"SLUICE_ETCD=" + filepath.Dir(need.Oracle(t).Etcd)}
	out := start(t, env, "./bench", "compare", "shapes", "--only", "keys-hot", "--sluice-flags=--square").finish(1)
	wantAll(t, out, "0 of 0 shapes marked; 1 could not be measured.", "member m1 exited")
}

// The command fails if a key is missing after the restart or the compaction. Half of these values are empty,
// and a record has no field for such a value.
func TestStoreTakesBothServersThroughEveryStep(t *testing.T) {
	t.Parallel()
	out := besideEtcd(t, "./bench compare store --keys 1000 --revisions 50 --value-bytes 1")
	for _, step := range []string{"written directly", "first linearizable read", "no compaction", "50 old revisions"} {
		if strings.Count(out, step) != 2 {
			t.Errorf("want %q for both servers in:\n%s", step, out)
		}
	}
}

func TestShapesAndStoreExplainThemselves(t *testing.T) {
	t.Parallel()
	wantAll(t, start(t, nil, "./bench", "compare", "shapes", "--list").finish(0), "keys-hot 1000 put one key N times")
	for args, want := range map[string]string{
		"./bench compare shapes --only square": `unknown shape "square"`,
		"./bench compare shapes --factor 0":    "--factor must be above 0",
	} {
		wantAll(t, start(t, nil, strings.Fields(args)...).finish(2), want)
	}
	huge := strings.Fields("./bench compare store --keys=1000000000 --value-bytes=32768")
	wantAll(t, start(t, nil, huge...).finish(1), "GB are free")
}
