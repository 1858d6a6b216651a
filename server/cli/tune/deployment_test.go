//go:build integration || long

package tune

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// startWith starts three members after edit has changed each. Its second argument is a directory for sockets.
func startWith(t *testing.T, edit func(d *process.Daemon, dir string)) *process.Cluster {
	t.Helper()
	c := testkit.Describe(t, testkit.Spec{Size: 3})
	for _, d := range c.Members {
		dir, err := os.MkdirTemp("", "run") // t.TempDir is too long for a socket
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = os.RemoveAll(dir) })
		d.Extra = []string{"--flight-bytes=1"}
		edit(d, dir)
	}
	t.Cleanup(c.Kill)
	if err := c.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return c
}

func wantEverywhere(t *testing.T, c *process.Cluster, name, value string) {
	t.Helper()
	out := mustRun(t, "--cluster", "--endpoint", c.Members[0].Client, "-o", "json", name)
	var results []result
	differs := func(r result) bool { return len(r.Settings) != 1 || r.Settings[0].Value != value }
	if json.Unmarshal([]byte(out), &results) != nil || len(results) != len(c.Members) ||
		slices.ContainsFunc(results, differs) {
		t.Errorf("want %s=%s on all members, got %s", name, value, out)
	}
}

func TestAdvisedCommandFindsSocketsInTheRuntimeDirectoriesOfUnits(t *testing.T) {
	c := startWith(t, func(d *process.Daemon, dir string) { d.Env = []string{"RUNTIME_DIRECTORY=" + dir} })
	load(t, c.Members[0])
	a := advise(t, "--endpoint", c.Members[0].Client)
	if a.Steps != nil || !strings.Contains(a.Text(), "ETCD_FLIGHT_BYTES=512KiB") {
		t.Fatal(a.Text())
	}
	mustRun(t, strings.Fields(a.Command)[2:]...)
	wantEverywhere(t, c, "flight-bytes", "512KiB")
}

// A socket at a path of the operator's choice is as invisible to --cluster as one on another machine or in a container.
func TestMembersThatOneCommandCannotReachGetACommandEach(t *testing.T) {
	c := startWith(t, func(d *process.Daemon, dir string) {
		d.Extra = append(d.Extra, "--admin-socket="+filepath.Join(dir, "socket"))
	})
	load(t, c.Members[0])
	a, onPage := advise(t, "--endpoint", c.Members[0].Client), pageAdvice(t, c.Members[1])
	if len(a.Steps) != 3 || len(onPage.Steps) != 3 {
		t.Fatal(a.Text(), onPage.Text())
	}
	for _, step := range a.Steps {
		mustRun(t, strings.Fields(step.Command)[2:]...)
	}
	wantEverywhere(t, c, "flight-bytes", "512KiB")
}

func TestSavedValuesSurviveACrashOfAllMembers(t *testing.T) {
	c := startWith(t, func(*process.Daemon, string) {})
	cluster := []string{"--cluster", "--endpoint", c.Members[0].Client}
	mustRun(t, append(cluster, "mailbox-apply=3", "mailbox-persist=5")...)
	out := mustRun(t, append(cluster, "--save", "mailbox-apply", "flight-bytes=default")...)
	if !strings.Contains(out, "Saved") {
		t.Errorf("no confirmation: %s", out)
	}
	c.Kill()
	if err := c.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	wantEverywhere(t, c, "mailbox-apply", "3")
	wantEverywhere(t, c, "flight-bytes", "512KiB")
	wantEverywhere(t, c, "mailbox-persist", "64")
	testkit.AwaitLog(t, c.Members[0], "ready to serve client requests")
	if log := c.Members[0].Log(); strings.Contains(log, "invalid file") || !strings.Contains(log, "overrides") {
		t.Errorf("want a warning about the overridden flag, and none about the file:\n%s", log)
	}
}

func TestEtcdAndOlderReleasesStartOnADirectoryWithSavedValues(t *testing.T) {
	c := startCluster(t, testkit.Sluice(t))
	d := c.Members[0]
	mustRun(t, "--data-dir", d.Dir, "--save", "mailbox-apply=3")
	for _, program := range []string{need.Oracle(t).Etcd, need.FirstRelease(t)} {
		if err := d.Stop(); err != nil {
			t.Fatal(err)
		}
		d.Program = program
		if err := d.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	code, out := run(t, "--data-dir", d.Dir, "--save", "mailbox-apply=4")
	if code != 1 || !strings.Contains(out, "changed, but not saved") {
		t.Errorf("saving on an older release: exit code %d: %s", code, out)
	}
}

func TestValuesThatAReleaseSavedApplyAfterAnUpgrade(t *testing.T) {
	for _, release := range need.Releases(t)[2:] { // those that save values
		c := startCluster(t, release)
		d := c.Members[0]
		mustRun(t, "--data-dir", d.Dir, "--save", "mailbox-apply=3")
		testkit.Check(t, d.Stop())
		d.Program = testkit.Sluice(t)
		testkit.Start(t, d)
		wantEverywhere(t, c, "mailbox-apply", "3")
	}
}

func TestTuneExplainsValuesThatDoNothing(t *testing.T) {
	d := startCluster(t, testkit.Sluice(t)).Members[0]
	for _, c := range []struct {
		arg  string
		code int
		says string
	}{
		{"distributed-tracing-sampling-rate=1000000", 0, "tracing is off"},
		{"mailbox-persit=3", 1, "similar settings: mailbox-persist"},
		{"mailbox-persit", 1, "similar settings: mailbox-persist"},
		{"--save", 2, "--save needs"},
	} {
		for _, scope := range []string{"--cluster=false", "--cluster"} {
			code, out := run(t, "--data-dir", d.Dir, scope, c.arg)
			if code != c.code || !strings.Contains(strings.Join(strings.Fields(out), " "), c.says) {
				t.Errorf("%s %s: exit code %d: %s", scope, c.arg, code, out)
			}
		}
	}
}
