//go:build integration || long

package main

import (
	"errors"
	"os"
	"os/exec"
	"testing"

	"sluice/bench/programs"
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

func TestBadArgumentsAreErrors(t *testing.T) {
	for _, arg := range []string{"-run=no-such-fault", "-run=(", "-parallel=0", "-pairs=-1", "-count=0", "killed"} {
		var exit *exec.ExitError
		if out, err := command(t, arg); !errors.As(err, &exit) || exit.ExitCode() != exitError {
			t.Errorf("%s: %v\n%s", arg, err, out)
		}
	}
}
