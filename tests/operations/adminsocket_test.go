//go:build long

package operations

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// tune changes a setting through a member's data directory.
func tune(program string, d *process.Daemon) error {
	out, err := exec.Command(program, "tune", "--data-dir", d.Dir, "mailbox-persist=9").CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// copyMember describes a member on a copy of d's data directory.
func copyMember(t *testing.T, d *process.Daemon) *process.Daemon {
	t.Helper()
	clone := newCluster(t, d.Program).Members[0]
	check(t, os.CopyFS(clone.Dir, os.DirFS(d.Dir)))
	return clone
}

func TestCopiedDataDirectoryIsIndependent(t *testing.T) {
	t.Parallel()
	program := testkit.Sluice(t)
	d := newCluster(t, program).Members[0]
	d.Extra = []string{"--backend-batch-interval=1h"} // the database must not change while it is copied
	check(t, d.Start(t.Context()))
	check(t, errOf(connect(t, "", d).Put(bounded(t), "k", "v")))
	want := keyState(t, d)
	runCopy := func(clone *process.Daemon) {
		t.Helper()
		if err := tune(program, clone); err == nil || !strings.Contains(err.Error(), "no member is running") {
			t.Errorf("tuning a copy that is not running: %v", err)
		}
		check(t, clone.Start(t.Context()))
		check(t, tune(program, clone))
		if got := keyState(t, clone); got != want {
			t.Errorf("the copy has %s, want %s", got, want)
		}
		check(t, clone.Stop())
	}
	runCopy(copyMember(t, d))
	if strings.Contains(testkit.WholeLog(t, d), "setting changed") {
		t.Error("tuning the copy changed the original")
	}
	check(t, tune(program, d))

	socket, err := os.Readlink(filepath.Join(d.Dir, "admin.sock"))
	check(t, err)
	d.Kill()
	runCopy(copyMember(t, d))
	check(t, d.Start(t.Context()))
	check(t, d.Stop())
	runCopy(copyMember(t, d))
	if _, err := os.Lstat(filepath.Dir(socket)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the runtime directory of the killed process remains: %v", err)
	}
}

func TestTuneWorksAcrossReleases(t *testing.T) {
	t.Parallel()
	release, current := need.FirstRelease(t), testkit.Sluice(t)
	d := startCluster(t, release).Members[0]
	check(t, tune(current, d))
	d.Kill() // leaves a socket in the data directory

	runtimeDir := filepath.Join(filepath.Dir(d.Dir), "run")
	check(t, os.Mkdir(runtimeDir, 0o700))
	d.Env = []string{"RUNTIME_DIRECTORY=" + runtimeDir}
	startAs(t, d, current)
	if socket, err := os.Readlink(filepath.Join(d.Dir, "admin.sock")); !strings.HasPrefix(socket, runtimeDir) {
		t.Errorf("the link points to %q (%v), want a path in %s", socket, err, runtimeDir)
	}
	check(t, tune(release, d))
	check(t, d.Stop())
	startAs(t, d, release)
	check(t, tune(release, d))
}

func TestAdminSocketInUseFailsStart(t *testing.T) {
	t.Parallel()
	program := testkit.Sluice(t)
	first, second := newCluster(t, program).Members[0], newCluster(t, program).Members[0]
	first.Extra = []string{"--admin-socket=" + first.Dir + ".sock"}
	second.Extra = first.Extra
	check(t, first.Start(t.Context()))
	if err := second.Start(t.Context()); err == nil || !strings.Contains(err.Error(), "another process is listening") {
		t.Fatalf("got %v, want a refusal", err)
	}
	check(t, tune(program, first))
	first.Kill()
	check(t, second.Start(t.Context()))
	check(t, tune(program, second))
	if tune(program, first) == nil {
		t.Error("the stale link of the first member tuned the second")
	}
}
