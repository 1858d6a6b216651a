package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"sluice/bench/programs"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/need"
)

// commandVariable makes the test binary run the command, which needs a process of its own for its namespaces.
const commandVariable = "SLUICE_OUTAGE_COMMAND"

func TestMain(m *testing.M) {
	if os.Getenv(commandVariable) != "" {
		main()
	}
	defer programs.CleanUp()
	m.Run()
}

func command(t *testing.T, args ...string) (string, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], args...)
	cmd.Env = append(os.Environ(), commandVariable+"=1")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestSafeguardsCauseNoOutageThatEtcdAvoids(t *testing.T) {
	longtest.Only(t)
	need.Oracle(t)
	scenarios := []string{
		"volume-nearly-full/follower/ends@default",
		"sync-1200ms/all/ends@default",
		"snapshot-broken/follower/ends@default",
		"burst/follower/ends@256MiB",
		"client-slow/leader/ends@256MiB",
		"directory-copied/all/restart@kubeadm",
		"stopped/leader/ends@kubeadm",
	}
	out, err := command(t, "-program", need.Sluice(t), "-every-setting", "-pairs=0",
		"-parallel=6", "-run", strings.Join(scenarios, "|"))
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	t.Log(out)
	if _, reason, skipped := strings.Cut(out, "NOT RUN: "); skipped {
		need.SkipMissing(t, errors.New(reason))
	}
	if want := fmt.Sprintf("\n%d scenarios:", len(scenarios)); !strings.Contains(out, want) {
		t.Errorf("the output lacks %q", want)
	}
}

func TestBadArgumentsAreErrors(t *testing.T) {
	for _, arg := range []string{"-run=no-such-fault", "-run=(", "-parallel=0", "-pairs=-1", "-count=0", "killed"} {
		var exit *exec.ExitError
		if out, err := command(t, arg); !errors.As(err, &exit) || exit.ExitCode() != exitError {
			t.Errorf("%s: %v\n%s", arg, err, out)
		}
	}
}
