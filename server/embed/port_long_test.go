//go:build long

package embed_test

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"sluice/bench/programs"
	"sluice/tests/testkit"
	"sluice/tests/testkit/external"
)

// A workspace with the oracle's module provides etcd's server, on which Sluice's module must not depend.
func TestProgramRunsBothSluiceAndEtcd(t *testing.T) {
	external.Need(t)
	dir, ctx := t.TempDir(), testkit.Within(t, 15*time.Minute)
	run := func(args ...string) string {
		var stderr bytes.Buffer
		cmd := exec.CommandContext(ctx, args[0], args[1:]...)
		cmd.Env, cmd.Stderr = append(os.Environ(), "GOWORK="+filepath.Join(dir, "go.work")), &stderr
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%v: %v\n%s", args, err, &stderr)
		}
		return string(out)
	}
	oracle := filepath.Join(programs.Root(), "bench", "oracle")
	run("go", "work", "init", programs.Root(), oracle)
	run("go", "build", "-ldflags=-s -w", "-o", dir, filepath.Join(oracle, "testdata", "both"))
	if got := run(filepath.Join(dir, "both"), dir); got != "sluice etcd\n" {
		t.Errorf("the program took the locks %q, want sluice and etcd", got)
	}
}
